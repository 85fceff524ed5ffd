package conf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Guest returns a guest as if it were configured on this node.
func (f Files) Guest(vmid uint32) layout.Guest {
	return layout.Guest{VMID: vmid, Node: f.Node, Kind: f.Kind}
}

// Standing returns what the holder record of a guest means for this node.
func (f Files) Standing(vmid uint32) (holder.Standing, error) {
	return holder.StandingOf(view.Of(f.Tree), f.Guest(vmid))
}

// CurrentPath is Path, unless this node holds the guest and its file was moved to another node.
func (f Files) CurrentPath(vmid uint32) string {
	v := view.Of(f.Tree)
	if home, _ := v.Exists(f.Path(vmid)); home {
		return f.Path(vmid)
	}
	s, err := holder.StandingOf(v, f.Guest(vmid))
	if err != nil {
		return f.Path(vmid) // which does not exist, so the caller fails
	}
	return s.File.Path()
}

// readMoved returns a configuration that was moved away from this node while it holds the guest,
// if Follow is set or a backup or snapshot has to be finished here.
func (f Files) readMoved(ctx context.Context, vmid uint32) ([]byte, bool) {
	content, err := f.Read(ctx, f.CurrentPath(vmid))
	if err != nil {
		return nil, false
	}
	c, _ := guest.Parse(f.Kind, vmid, string(content))
	lock := c.Main.Get("lock")
	return content, f.Follow || lock == guestkit.LockBackup || lock == guestkit.LockSnapshot
}

// A holder releases a guest a moment after it has stopped.
const (
	releaseWait = 5 * time.Second
	releasePoll = 20 * time.Millisecond
)

// AwaitRelease fails if a guest is held in a way that blocks reports, and stays so for a few seconds.
func (f Files) AwaitRelease(ctx context.Context, vmid uint32, blocks func(holding.Record) bool) error {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for {
		r, err := holding.Read(view.Of(f.Tree), vmid)
		if err != nil && f.Tree.IsUnavailable(err) || err == nil && (r.Node == "" || !blocks(r)) {
			return nil // without the tree, the caller can change nothing either
		}
		if wait.Sleep(ctx, releasePoll) != nil {
			if err != nil {
				return err
			}
			if advice := holder.OfflineAdvice(view.Of(f.Tree), r.Node); advice != "" {
				return fmt.Errorf("guest %d was last on node %s%s", vmid, r.Node, advice)
			}
			if r.Problem != "" {
				return fmt.Errorf("%s: migration failed: %s", holder.Describe(r, vmid), r.Problem)
			}
			return errors.New(holder.Describe(r, vmid))
		}
	}
}

// RefuseHeldElsewhere fails for a guest that another node runs or whose volumes it has. The guest
// looks stopped from here, so a task would work on disks that are in use.
func (f Files) RefuseHeldElsewhere(ctx context.Context, vmid uint32) error {
	if err := f.AwaitRelease(ctx, vmid, func(r holding.Record) bool { return r.IsElsewhere(f.Node) }); err != nil {
		return err
	}
	for late := time.After(releaseWait); ; { // a replicated copy is not the guest's until it is activated
		var r replica.Record
		err := f.Tree.Retry(ctx, func() (err error) {
			r, err = replica.Read(view.Of(f.Tree), vmid)
			return err
		})
		if err != nil || r.IsLiveOn(f.Node) || len(r.Copies[f.Node].Volumes()) == 0 {
			return err
		}
		select {
		case <-time.After(releasePoll):
		case <-late:
			return errors.New(r.WhyNotLive(f.Node))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// owners finds the guests for which the volumes of a configuration were made.
var owners = lazyregexp.New(`[:/](?:vm|subvol)-(\d+)-`)

// whyStray says where a stray runs that has one of this guest's volumes open; "" if nowhere.
func (f Files) whyStray(vmid uint32, text []byte) string {
	v := view.Of(f.Tree)
	vmids := []uint32{vmid}
	for _, m := range owners.FindAllSubmatch(text, -1) {
		if owner, ok := layout.ParseVMID(string(m[1])); ok && !slices.Contains(vmids, owner) {
			vmids = append(vmids, owner)
		}
	}
	for _, owner := range vmids[1:] {
		r, err := holding.Read(v, owner)
		if err != nil {
			return err.Error()
		}
		if !r.Runs() || !slices.ContainsFunc(r.Volumes, func(volume string) bool { return bytes.Contains(text, []byte(volume)) }) {
			continue
		}
		if home, _ := v.Exists(layout.Guest{VMID: owner, Node: r.Node, Kind: r.Kind}.Path()); !home {
			return holder.Describe(r, owner) + " with a volume of this guest"
		}
	}
	return ""
}

// ClaimStart makes this node the holder of a guest that its agent is about to start, and reports
// whether the start still holds that was planned for a text of the configuration. The agent calls
// it with the node's lock of the guest. A guest that restarts keeps its record, so it needs no quorum.
func (f Files) ClaimStart(ctx context.Context, vmid uint32, planned []byte, volumes []string, restarts bool) (bool, error) {
	if !f.MayStart(vmid, planned) {
		return false, nil
	}
	if restarts {
		if s, err := f.Standing(vmid); err == nil && s.Record.IsHeldBy(f.Node) && s.Record.State == holding.Running {
			return true, nil
		}
	}
	claimed, err := holder.Claim(ctx, f.Tree, f.Guest(vmid), volumes)
	if err != nil {
		return false, f.about(vmid, err)
	}
	return claimed && f.MayStart(vmid, planned), nil // the file may have been removed before the claim
}
