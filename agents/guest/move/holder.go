package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
)

// owner returns the node to which a guest belongs whose file is on a node: its holder, if it has one.
func (j transfer) owner(fileNode string) (string, error) {
	r, err := holding.Read(view.Of(j.Tree), j.VMID)
	if r.Node == "" || r.RunsAs != 0 {
		return fileNode, err
	}
	return r.Node, err
}

// hold makes this node the holder for the time of the migration, even of a guest that is off.
func (j transfer) hold(ctx context.Context) error {
	return j.updateHolder(ctx, func(r *holding.Record) {
		if r.Node == "" {
			*r = holding.Record{Node: j.Node, Kind: j.Kind, State: holding.Stopped}
		}
	})
}

// updateHolder changes the record of a guest that no other node holds.
func (j transfer) updateHolder(ctx context.Context, change func(*holding.Record)) error {
	return j.Tree.Retry(ctx, func() error {
		var refusal error
		_, err := holder.Update(ctx, j.Tree, j.VMID, func(r *holding.Record) bool {
			if refusal = nil; r.IsElsewhere(j.Node) {
				refusal = errors.New(holder.Describe(*r, j.VMID))
			}
			change(r)
			return refusal == nil
		})
		return errors.Join(err, refusal)
	})
}

// handOver is the point of no return. A failure is not believed without a look, because only the
// answer may have been lost. A commit for which the tree has no room changes nothing, and the guest stays.
func (m *Move) handOver(ctx context.Context) error {
	err := m.handOverAtOnce(ctx)
	if err == nil {
		return nil
	}
	if node, _, e := m.where(ctx); e == nil && node == m.Target {
		return nil
	}
	return fmt.Errorf("cannot hand the guest over to the target node: %w", err)
}

// handOverAtOnce gives the other node the guest's holder record, its file with the new names of the
// volumes, and its copies, in one commit. The guest stays locked until that node has taken its disks.
func (m *Move) handOverAtOnce(ctx context.Context) error {
	if err := m.Keep(keyHanding, "1"); err != nil {
		return err
	}
	return m.Atomically(ctx, func(files conf.Files) error {
		in := *m
		in.Files = files
		if node, err := in.owner(m.Node); err != nil || node == m.Target { // the reply to an earlier commit was lost
			return err
		}
		return in.saveHandOver(ctx)
	})
}

func (m *Move) saveHandOver(ctx context.Context) error {
	if err := m.checkFile(ctx); err != nil {
		return err
	}
	var renamed *guest.Config
	err := m.Edit(ctx, m.VMID, func(c *guest.Config) error {
		renamed = c
		return m.renameVolumes(ctx, c)
	})
	if err != nil {
		return err
	}
	if from, to := m.CurrentPath(m.VMID), m.on(m.Target).Path(m.VMID); from != to {
		if err := m.Tree.Rename(from, to); err != nil {
			return err
		}
	}
	if err := m.noteDeparture(ctx); err != nil {
		return err
	}
	if err := m.changeHolder(ctx); err != nil {
		return err
	}
	return m.handOverCopies(ctx, m.Node, m.Target, renamed)
}

// renameVolumes makes a configuration name the volumes of the other node.
func (m *Move) renameVolumes(ctx context.Context, c *guest.Config) error {
	if err := m.followEdits(ctx, c); err != nil {
		return err
	}
	Rename(c, m.moved)
	return nil
}

// changeHolder makes the other node the holder.
func (m *Move) changeHolder(ctx context.Context) error {
	return m.updateHolder(ctx, func(r *holding.Record) {
		volumes := r.Volumes
		for i, volume := range volumes {
			volumes[i] = cmp.Or(m.moved[volume], volume)
		}
		*r = holding.Record{Node: m.Target, Kind: m.Kind, State: holding.Stopped}
		if m.live != nil {
			r.State, r.Volumes = holding.Running, volumes
		}
	})
}

// checkFile fails if the guest's file was moved to a node that has no part in the migration, or back.
func (m *Move) checkFile(ctx context.Context) error {
	for _, node := range []string{m.fileNode, m.Target} {
		if _, err := m.Tree.Stat(m.on(node).Path(m.VMID)); !errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	if at, found, err := m.Find(ctx, m.VMID); err == nil && found && at.Node != m.Target && at.Node != m.fileNode {
		return fmt.Errorf("the migration is aborted, because the guest's configuration was moved to node '%s' meanwhile", at.Node)
	}
	return nil
}

// watchFile aborts a migration as soon as checkFile fails.
func (m *Move) watchFile(ctx context.Context, abort context.CancelCauseFunc) {
	for {
		if wait.Sleep(ctx, settlePoll) != nil {
			return
		}
		if err := m.checkFile(ctx); err != nil {
			abort(err)
			return
		}
	}
}
