package guestkit

import "strings"

// AwaitsRelease is why a key is pending whose device a VM was asked to give up.
const AwaitsRelease = "waits for the guest to release the device"

// A PlugError says that a running guest could not get or lose the device of a key.
type PlugError struct {
	Verb  string // such as "hot-plug" or "unplug"
	Key   string
	Cause error
}

// Error leaves out the key, which the agent puts in front.
func (e PlugError) Error() string {
	return "cannot " + e.Verb + " it: " + strings.TrimPrefix(e.Cause.Error(), e.Key+": ")
}

func (e PlugError) Unwrap() error { return e.Cause }
