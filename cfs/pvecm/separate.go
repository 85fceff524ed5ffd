package pvecm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"etcpve/cfs/cluster"
	"etcpve/cfs/control"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/draft"
)

const sharedStorageWarning = `warning: this node still has the storages of its former cluster. Two clusters
on one shared storage can delete each other's disks and backups: see pvecm(1).
`

// checkRemovable refuses to remove an online node that has HA resources. The master would take it for
// fenced and start them elsewhere, but a node that continues alone keeps its watchdog fed.
func (p mountedTree) checkRemovable(r cluster.Report, node string) error {
	isOnline := slices.ContainsFunc(r.Nodes, func(m cluster.Member) bool { return m.Name == node && m.Online })
	if !isOnline || node == r.Node { // the daemon refuses the latter
		return nil
	}
	services, err := p.services(node)
	maps.DeleteFunc(services, func(_, state string) bool { return state == "ignored" })
	if err != nil || len(services) == 0 {
		return err
	}
	return fmt.Errorf("node %s is online and has the HA resources %s, which would be started a second time: migrate them, or run 'ha-manager remove' for them, and wait until 'ha-manager status' shows that; or power the node off",
		node, strings.Join(slices.Sorted(maps.Keys(services)), ", "))
}

// filesToSeparate returns the files that a separation will change, so that the user can be told afterwards.
func (d *daemon) filesToSeparate(r cluster.Report) (files []string) {
	if !r.Removed || d.socket != control.Path {
		return nil
	}
	for _, edit := range cluster.SeparationEdits {
		old, _ := view.Dir(defaultMount).Text(edit.File) // finishSeparation reports errors
		if text, err := edit.Apply(old); err == nil && text != old {
			files = append(files, edit.File)
		}
	}
	return files
}

// finishSeparation reports the edits that keep a node from starting its former cluster's guests and
// pruning its backups. It makes those that the daemon has failed to make.
func (p mountedTree) finishSeparation(out io.Writer, expected []string) (failed error) {
	for _, edit := range cluster.SeparationEdits {
		hasChanged := false
		err := draft.Edit(context.Background(), p.path(edit.File), 0o640, func(old string) (string, error) {
			text, err := edit.Apply(old)
			hasChanged = text != old
			return text, err
		})
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %s: %w", edit.Remedy, edit.File, err))
		} else if hasChanged || slices.Contains(expected, edit.File) {
			fmt.Fprintln(out, edit.Notice)
		}
	}
	return failed
}

// replaceKeys gives a node that has left its cluster another key for tickets and another CA, so that
// neither side accepts the logins and certificates of the other.
func (p mountedTree) replaceKeys(d *daemon) error {
	if err := p.newTicketKey(); err != nil {
		return err
	}
	if err := errors.Join(p.remove("authkey.pub.old"), p.remove(authorityFile), p.remove(authorityKey)); err != nil {
		return err
	}
	if err := complete(p); err != nil {
		return err
	}
	return p.own(d)
}

// remove removes a file if it exists.
func (p mountedTree) remove(name string) error {
	if err := os.Remove(p.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// guestsLeftOn returns a note about the guests of a removed node, or "" if it has none.
func guestsLeftOn(mount, node string) string {
	guests, _ := view.Dir(mount).Guests() // the node is removed in any case
	var vmids []string
	for _, g := range guests {
		if g.Node == node {
			vmids = append(vmids, fmt.Sprint(g.VMID))
		}
	}
	if vmids == nil {
		return ""
	}
	return fmt.Sprintf("nodes/%s still has the guests %s; those that run there keep running, so stop them there before you start them in the cluster\n", node, strings.Join(vmids, ", "))
}
