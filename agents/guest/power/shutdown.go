package power

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"etcpve/cfs/format"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// A Shutdown is a "stopped" in a power file that comes with its own timeout. While it holds,
// the guest's agent asks the guest to switch off but does not kill it. Any later write to
// the power file ends it.
type Shutdown struct {
	Deadline time.Time `json:"deadline"`
	Force    bool      `json:"force,omitempty"` // kill the guest at the deadline; otherwise it runs on
	// Restarts says that a task stops the guest only for its own work. If it gives up, the guest may
	// still obey, and is then started again.
	Restarts bool `json:"restarts,omitempty"`

	Before  State     `json:"before"` // what the power file said
	Begun   time.Time `json:"begun"`
	Written int64     `json:"written,omitempty"` // identifies the write of the power file; 0 until it is done
}

// takeOverDelay is how long after the deadline the agent finishes a shutdown whose task has died.
const takeOverDelay = 10 * time.Second

// Abandoned reports whether the guest's agent has to finish the shutdown.
func (s *Shutdown) Abandoned(now time.Time) bool { return now.After(s.Deadline.Add(takeOverDelay)) }

// writeWait is how long a write to a power file may take.
const writeWait = time.Minute

// shutdownFormat is the number of the format of the files.
const shutdownFormat = 1

// Shutdowns are the shutdowns under way on one node, as files VMID.shutdown in a run directory.
type Shutdowns struct {
	Tree   pvefs.Tree
	RunDir string
}

func (d Shutdowns) file(vmid uint32) string {
	return filepath.Join(d.RunDir, fmt.Sprintf("%d.shutdown", vmid))
}

// Current returns the shutdown that wrote a guest's power file last, or nil.
func (d Shutdowns) Current(vmid uint32) *Shutdown {
	var s Shutdown
	if statefile.Load(d.file(vmid), shutdownFormat, &s) != nil {
		return nil
	}
	modified := written(d.Tree, layout.PowerPath(vmid))
	isBeingWritten := s.Written == 0 && modified < s.Begun.Add(writeWait).UnixNano()
	if isBeingWritten || isSameWrite(s.Written, modified) {
		return &s
	}
	return nil
}

// RestartDeadline returns the deadline of a shutdown with Restarts that the guest's present process
// was asked for, or the zero time. The agent removes the file when it cleans up after that process.
func (d Shutdowns) RestartDeadline(vmid uint32) time.Time {
	var s Shutdown
	if statefile.Load(d.file(vmid), shutdownFormat, &s) != nil || !s.Restarts {
		return time.Time{}
	}
	return s.Deadline
}

// Terms say how a guest is to be shut down. See Shutdown for Force and Restarts.
type Terms struct {
	Timeout         time.Duration
	Force, Restarts bool
}

// Begin writes "stopped" into a guest's power file, with a timeout.
func (d Shutdowns) Begin(vmid uint32, t Terms) (*Shutdown, error) {
	text, err := d.Tree.ReadFile(layout.PowerPath(vmid))
	if err != nil && !missing(err) {
		return nil, fmt.Errorf("guest %d: power: %w", vmid, err)
	}
	now := time.Now()
	s := &Shutdown{Deadline: now.Add(t.Timeout), Force: t.Force, Restarts: t.Restarts, Before: State(format.PowerState(string(text))), Begun: now}
	earlier := d.Current(vmid)
	if earlier != nil && s.Before == Stopped {
		s.Before = earlier.Before
	}
	// The agent may look between the two writes, so the timeout comes first.
	if err := d.save(vmid, s); err != nil {
		return nil, err
	}
	if err := Write(d.Tree, vmid, Stopped); err != nil {
		if earlier != nil {
			return nil, errors.Join(err, d.save(vmid, earlier))
		}
		return nil, errors.Join(err, d.remove(vmid))
	}
	s.Written = written(d.Tree, layout.PowerPath(vmid))
	return s, d.save(vmid, s)
}

// Cancel restores the power file, unless it was written since the shutdown began. Before
// that it calls forget, which removes the agent's note that the guest was asked to stop.
func (d Shutdowns) Cancel(vmid uint32, s *Shutdown, forget func() error) (cancelled bool, err error) {
	if current := d.Current(vmid); current == nil || !current.Begun.Equal(s.Begun) {
		return false, nil
	}
	if s.Before == Stopped { // the agent goes on with what the file asked for
		return false, d.remove(vmid)
	}
	if err := forget(); err != nil {
		return false, err
	}
	if s.Before == Unsaid {
		err = d.Tree.Remove(layout.PowerPath(vmid))
	} else {
		err = Write(d.Tree, vmid, s.Before)
	}
	if err != nil {
		return false, err
	}
	if s.Restarts { // for RestartDeadline
		return true, nil
	}
	return true, d.remove(vmid)
}

func (d Shutdowns) save(vmid uint32, s *Shutdown) error {
	return statefile.Save(d.file(vmid), shutdownFormat, s)
}

func (d Shutdowns) remove(vmid uint32) error {
	if err := os.Remove(d.file(vmid)); err != nil && !missing(err) {
		return err
	}
	return nil
}
