package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"etcpve/cfs/command"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A separationEdit keeps a node that leaves its cluster from acting on that cluster's guests or backups.
type separationEdit struct {
	File   string
	Apply  func(text string) (string, error)
	Notice string // what has changed, and why
	Remedy string // what the operator must do if the edit fails

	Creates bool // the file, if it is missing
}

// KeysSharedFile exists in the tree of a member in local mode. If the node leaves its cluster
// with that tree, the next "pvecm updatecerts" gives it keys of its own.
const KeysSharedFile = "priv/keys-of-cluster"

// markSharedKeys leaves the keys themselves alone, because a repair in local mode needs them.
var markSharedKeys = separationEdit{
	File: KeysSharedFile, Creates: true,
	Apply: func(string) (string, error) {
		return "Without corosync.conf, 'pvecm updatecerts' replaces the CA and the key for login tickets.\n", nil
	},
	Notice: "this node gets a new CA and a new key for login tickets if it leaves its cluster",
	Remedy: "this node keeps the keys of its cluster if it leaves; see \"Replacing the keys\" in pvecm(1)",
}

// separationEdits are made in local mode, and when a removed node continues alone.
var separationEdits = []separationEdit{
	{ // first, or git would take the other edits back, or push them to the former cluster
		File: definitions.GitOpsFile, Apply: withPlanMode,
		Notice: "gitops.cfg now has 'mode: plan' on this node, because its former cluster follows the same repository",
		Remedy: "this node may apply and change the repository of its former cluster; remove gitops.cfg at once",
	},
	{
		File: "ha/resources.cfg", Apply: withResourcesIgnored,
		Notice: "all HA resources are now 'ignored' on this node, because they may run in its former cluster",
		Remedy: "HA on this node may start guests that run in its former cluster; set all resources to 'ignored' at once",
	},
	{
		File: "jobs.cfg", Apply: withBackupJobsDisabled,
		Notice: "the backup, snapshot, pull and prune jobs in jobs.cfg" + jobsNotice, Remedy: jobsRemedy,
	},
	{
		File: backupcron.File, Apply: func(text string) (string, error) { return backupcron.DisableAll(text), nil },
		Notice: "the backup jobs in " + backupcron.File + jobsNotice, Remedy: jobsRemedy,
	},
	{
		File: layout.ClusterID, Apply: func(string) (string, error) { return guest.NewUID() + "\n", nil },
		Notice: "this node now has a " + layout.ClusterID + " of its own",
		Remedy: "clients may take this node for its former cluster; remove " + layout.ClusterID + " in local mode",
	},
}

const (
	jobsNotice = " are now disabled on this node, because they could delete the backups of its former cluster; enable those that use this node's own storages"
	jobsRemedy = "jobs on this node may delete the backups of its former cluster; disable them at once"
)

func withPlanMode(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	d := settings.Parse(text)
	err := d.Set("mode", "plan")
	return d.String(), err
}

func withResourcesIgnored(text string) (string, error) {
	return setInSections(text, "state", "ignored")
}

// withBackupJobsDisabled does not ask whether a job's storage is shared: any directory may be a mounted share.
func withBackupJobsDisabled(text string) (string, error) {
	return setInSections(text, "enabled", "0", "realm-sync", "verify")
}

// setInSections sets a key in all sections but those of some types.
func setInSections(text, key, value string, exceptTypes ...string) (string, error) {
	d := section.ParseDocument(text, "")
	for i := range d.Sections {
		if slices.Contains(exceptTypes, d.Sections[i].Type) {
			continue
		}
		if err := d.SetIn(d.Sections[i], key, value); err != nil {
			return text, err
		}
	}
	return d.String(), nil
}

// editsOfHAGuests keep this node from starting its HA guests, which the cluster may have recovered
// elsewhere. A node with such guests is removed only while it is offline, so none of them should run on it.
func (c *Cluster) editsOfHAGuests() (edits []separationEdit) {
	v := view.New(c.config.Tree.FS())
	services, _ := v.HA() // the tree is in memory
	guests, _ := v.Guests()
	for _, g := range guests {
		if g.Node != c.config.Node || !services.Managed(resources.ID(g.Kind, g.VMID)) {
			continue
		}
		edit := separationEdit{
			File: g.Path(), Apply: func(text string) (string, error) { return withoutOnboot(g, text) },
			Notice: fmt.Sprintf("guest %d now has 'onboot: 0' on this node, because it may run in its former cluster", g.VMID),
			Remedy: fmt.Sprintf("guest %d may run twice; stop it on this node, and set 'onboot: 0'", g.VMID),
		}
		edits = append(edits, edit)
		if !c.config.Local {
			edit.File, edit.Apply = layout.PowerPath(g.VMID), func(string) (string, error) { return "stopped\n", nil }
			edit.Notice = edit.File + " now says 'stopped' on this node, because the guest may run in its former cluster"
			edits = append(edits, edit)
		}
	}
	return edits
}

func withoutOnboot(g layout.Guest, text string) (string, error) {
	c, _ := guest.Parse(g.Kind, g.VMID, text)
	c.Main.Set("onboot", "0") // also over that of a profile
	return c.Encode()
}

// separation is the progress of this node's separation from its cluster.
type separation struct {
	mu      sync.Mutex // guards what follows
	begun   bool
	pending []separationEdit
	notices []string
}

// A SeparationResult has the texts for the operator who separates a node.
type SeparationResult struct {
	Notices  []string `json:"notices"`  // of the files that were changed
	Failures []string `json:"failures"` // of those that could not be, with the remedy
}

// Err returns the failures as an error, or nil.
func (r SeparationResult) Err() error {
	if len(r.Failures) == 0 {
		return nil
	}
	return errors.New(strings.Join(r.Failures, "\n"))
}

// Separate makes the separationEdits. Another call retries those that have failed, and returns the earlier
// notices too. In local mode the edits last only if the node leaves the cluster, like any other change.
func (c *Cluster) Separate(ctx context.Context) (r SeparationResult) {
	if c.config.Local && !c.hasOtherMembers() {
		return r
	}
	s := &c.separation
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun { // once the resources are ignored, no guest counts as an HA guest
		s.begun, s.pending = true, append(c.editsOfHAGuests(), separationEdits...)
		if _, hasKeys := c.config.Tree.Lookup(authorityKey); hasKeys && c.config.Local {
			s.pending = append(s.pending, markSharedKeys)
		}
	}
	var failed []separationEdit
	for _, edit := range s.pending {
		switch hasChanged, err := c.applySeparationEdit(ctx, edit); {
		case err != nil:
			failed = append(failed, edit)
			r.Failures = append(r.Failures, fmt.Sprintf("%s: %s: %s", edit.Remedy, edit.File, err))
		case hasChanged:
			s.notices = append(s.notices, edit.Notice)
		}
	}
	s.pending, r.Notices = failed, slices.Clone(s.notices)
	return r
}

// hasOtherMembers also asks the tree, because the node's own copy of corosync.conf is stored a moment after a change.
func (c *Cluster) hasOtherMembers() bool {
	stored, _, _ := c.config.Home.Definition() // a standalone node has neither
	file, _ := c.config.Tree.Lookup(corosync.File)
	committed, _ := define(file.Data)
	return len(stored.Nodes) > 1 || len(committed.Nodes) > 1
}

func (c *Cluster) applySeparationEdit(ctx context.Context, edit separationEdit) (hasChanged bool, err error) {
	e, exists := c.config.Tree.Lookup(edit.File)
	if !exists && !edit.Creates {
		return false, nil
	}
	text, err := edit.Apply(string(e.Data))
	if err != nil || text == string(e.Data) {
		return false, err
	}
	c.log.Warn("a file is changed to separate this node", "path", edit.File, "reason", edit.Notice)
	err = c.put(ctx, &command.Command{Path: edit.File, Data: []byte(text), Expect: e.Version})
	return err == nil, err
}
