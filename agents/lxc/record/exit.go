package record

import "etcpve/cfs/layout/statefile"

// exitFormat is the number of the format of an Exit.
const exitFormat = 1

// exitExt is the ending of the file with an Exit.
const exitExt = "exit"

// An Exit says why a container has stopped by itself. It outlasts the container's record.
type Exit struct {
	Failure string `json:"failure"` // "" if its program has succeeded
	Power   string `json:"power"`   // identifies the write of "stopped" that followed; any later write makes the Exit obsolete
}

// SaveExit notes that a container has stopped by itself.
func (d Dir) SaveExit(vmid uint32, e Exit) error {
	return statefile.Save(d.File(vmid, exitExt), exitFormat, e)
}

// LastExit returns why a container last stopped by itself, if it ever did.
func (d Dir) LastExit(vmid uint32) (e Exit, found bool) {
	err := statefile.Load(d.File(vmid, exitExt), exitFormat, &e)
	return e, err == nil
}
