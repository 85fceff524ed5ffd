package replica

// SharesGuest reports whether replication goes on while a guest has a lock. A hibernated guest does not
// change. A backup only reads, and pauses replication itself for the steps that need the guest alone.
func SharesGuest(lock string) bool { return lock == "suspended" || lock == "backup" }
