// Package holding reads and formats the files .holders/VMID, which record the node that runs a
// guest.
//
// A record is written before its guest starts and stays until it is explicitly released, so an
// unreachable node still holds its guests.
package holding

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Dir holds the records. A listing of the root leaves it out, so copies of the tree do not have it.
const Dir = layout.HoldersDir

// Path returns the place of a guest's record.
func Path(vmid uint32) string { return Dir + "/" + strconv.FormatUint(uint64(vmid), 10) }

// VMIDOf is the inverse of Path.
func VMIDOf(path string) (uint32, bool) {
	name, ok := strings.CutPrefix(path, Dir+"/")
	if !ok {
		return 0, false
	}
	return layout.ParseVMID(name)
}

// MarkerPath returns the file by which a node announces that all its running guests of a kind have
// records. It lists the VMIDs of the node's strays. A node with an older release has none.
func MarkerPath(node string, kind layout.Kind) string { return Dir + "/" + node + "." + string(kind) }

// A State says why a node holds a guest.
type State string

// The states of a record.
const (
	Running State = "running" // the guest runs there, or is about to
	Stopped State = "stopped" // the guest is off, but its local volumes or a task are still there
	Restart State = "restart" // a failed migration has shut the guest down, and the holder starts it again
)

// A Record names the holder of a guest. The zero Record means that nobody holds it.
type Record struct {
	Node    string
	Kind    layout.Kind
	State   State
	Volumes []string // that the running guest has or may have open, spelled as in its configuration

	RunsAs  uint32 // the VMID under which the guest runs, if its file was renamed meanwhile
	Leaving bool   // its file is about to be moved to another node
	Problem string // why the guest cannot follow its file

	Rival     string // another node that also runs the guest
	Confirmed bool   // the holder has seen Rival, and does run the guest
}

// Runs reports whether the guest may be running on the holder.
func (r Record) Runs() bool { return r.Node != "" && r.State != Stopped }

// IsHeldBy reports whether a node holds the guest under this very VMID.
func (r Record) IsHeldBy(node string) bool { return r.Node == node && r.RunsAs == 0 }

// Holds reports whether some node holds a guest of a kind under this very VMID.
func (r Record) Holds(kind layout.Kind) bool { return r.Node != "" && r.RunsAs == 0 && r.Kind == kind }

// IsElsewhere reports whether the guest is held by another node, or under another VMID.
func (r Record) IsElsewhere(node string) bool { return r.Node != "" && !r.IsHeldBy(node) }

// Format returns the text of a record that replaces the text before. The text names what it
// replaces, so an old version that is copied back can be refused.
func (r Record) Format(before []byte) []byte {
	var b strings.Builder
	line := func(key, value string, present bool) {
		if present {
			fmt.Fprintf(&b, "%s: %s\n", key, strings.ReplaceAll(value, "\n", "; "))
		}
	}
	line("node", r.Node, r.Node != "")
	line("kind", string(r.Kind), r.Node != "")
	line("state", string(r.State), r.Node != "")
	for _, v := range r.Volumes {
		line("volume", v, true)
	}
	line("runs-as", fmt.Sprint(r.RunsAs), r.RunsAs != 0)
	line("leaving", "1", r.Leaving)
	line("problem", r.Problem, r.Problem != "")
	line("rival", r.Rival, r.Rival != "")
	line("confirmed", "1", r.Confirmed)
	return append([]byte(b.String()), replacesLine(before)...)
}

func replacesLine(before []byte) string { return fmt.Sprintf("replaces: %x\n", sha1.Sum(before)) }

// Replaces reports whether text was formatted to replace before.
func Replaces(text, before []byte) bool { return strings.HasSuffix(string(text), replacesLine(before)) }

// Parse reads a record. It skips unknown keys, which a later release may add.
func Parse(text []byte) (r Record) {
	for line := range strings.Lines(string(text)) {
		switch key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); key {
		case "node":
			r.Node = value
		case "kind":
			r.Kind = layout.Kind(value)
		case "state":
			r.State = State(value)
		case "volume":
			r.Volumes = append(r.Volumes, value)
		case "runs-as":
			r.RunsAs, _ = layout.ParseVMID(value)
		case "leaving":
			r.Leaving = true
		case "problem":
			r.Problem = value
		case "rival":
			r.Rival = value
		case "confirmed":
			r.Confirmed = true
		}
	}
	return r
}

// InForce returns the record, or the zero Record if its node was removed from the cluster or renamed.
func (r Record) InForce(v *view.View) (Record, error) {
	if r.Node == "" {
		return Record{}, nil
	}
	m, err := v.Members()
	if errors.Is(err, fs.ErrNotExist) { // a copy of the tree
		return r, nil
	}
	if _, member := m.Nodes[r.Node]; err == nil && !member && r.Node != m.Self {
		return Record{}, nil
	}
	return r, err
}

// Read returns the record of a guest that is in force.
func Read(v *view.View, vmid uint32) (Record, error) {
	text, err := v.Text(Path(vmid))
	if err != nil {
		return Record{}, err
	}
	return Parse([]byte(text)).InForce(v)
}

// All returns the records that are in force, by VMID.
func All(tree fs.FS) (map[uint32]Record, error) {
	v := view.New(tree)
	names, err := v.List(Dir)
	if err != nil {
		return nil, err
	}
	all := map[uint32]Record{}
	for _, name := range names {
		vmid, ok := layout.ParseVMID(name)
		if !ok {
			continue
		}
		r, err := Read(v, vmid)
		if err != nil {
			return nil, err
		}
		if r.Node != "" {
			all[vmid] = r
		}
	}
	return all, nil
}

// IsActive reports whether a guest runs, by its record, or is to run, by its power file.
func IsActive(v *view.View, vmid uint32) (bool, error) {
	r, err := Read(v, vmid)
	if err != nil || r.Runs() {
		return r.Runs(), err
	}
	power, err := v.Power(vmid)
	return power != "" && power != "stopped", err
}
