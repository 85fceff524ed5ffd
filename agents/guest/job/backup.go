package job

import (
	"context"
	"errors"
	"time"
)

// A Backup says how a guest is backed up. What a kind of guest has no use for, it passes over.
type Backup struct {
	Mode     string        // snapshot, suspend or stop
	Scratch  string        // directory for what is in the way meanwhile
	Fleecing string        // a storage without a directory, whose volumes take what a VM overwrites; "" for files in Scratch
	Limit    int64         // KiB/s, 0 for any number
	StopWait time.Duration // that the guest may take to switch off
	Exclude  []string      // patterns of files that a container's backup does not have
	Detect   string        // how files of a container are found that have not changed: legacy, data or metadata
	Gently   []string      // begins the command lines of programs that let others go first to the disks
	Workers  int           // reads of a disk that may be under way at once
	Entries  int           // of directories, that may be in memory while a container goes into a datastore; 0 for any number

	// Suspect is told why the backup may lack data that earlier ones have. It must not be nil.
	Suspect func(reason string)

	// Incomplete is told why the backup lacks data that earlier ones lack too. The backup is kept and
	// displaces others, but counts as failed. It must not be nil.
	Incomplete func(reason error)

	// Hook runs the script of the backup for a phase. It is nil without a script.
	Hook func(ctx context.Context, phase string) error
}

// Interrupt halts a guest, does something, and lets the guest go on, with the phases of the hook
// script in between. Once halt was tried, resume is called whatever fails.
func (b Backup) Interrupt(ctx context.Context, halt, do, resume func(context.Context) error) error {
	hook := b.Hook
	if hook == nil {
		hook = func(context.Context, string) error { return nil }
	}
	if err := hook(ctx, "pre-stop"); err != nil {
		return err
	}
	err := halt(ctx)
	if err == nil {
		err = do(ctx)
	}
	ctx = context.WithoutCancel(ctx)
	return errors.Join(err, hook(ctx, "pre-restart"), resume(ctx), hook(ctx, "post-restart"))
}
