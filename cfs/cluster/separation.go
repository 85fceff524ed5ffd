package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"etcpve/cfs/command"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A SeparationEdit keeps a node that leaves its cluster from acting on that cluster's guests or backups.
type SeparationEdit struct {
	File   string
	Apply  func(text string) (string, error)
	Notice string // what has changed, and why
	Remedy string // what the operator must do if the edit fails
}

// SeparationEdits are made in local mode, and when a removed node continues alone.
var SeparationEdits = []SeparationEdit{
	{ // first, or git would take the other edits back, or push them to the former cluster
		File: definitions.GitOpsFile, Apply: withPlanMode,
		Notice: "gitops.cfg now has 'mode: plan' on this node, because its former cluster follows the same repository",
		Remedy: "this node may apply and change the repository of its former cluster; remove gitops.cfg at once",
	},
	{
		File: "ha/resources.cfg", Apply: withResourcesIgnored,
		Notice: "all HA resources are now 'ignored' on this node and do not start at boot, because they may run in its former cluster",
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
func (c *Cluster) editsOfHAGuests() (edits []SeparationEdit) {
	v := view.New(c.config.Tree.FS())
	services, _ := v.HA() // the tree is in memory
	guests, _ := v.Guests()
	for _, g := range guests {
		if g.Node != c.config.Node || !services.Managed(resources.ID(g.Kind, g.VMID)) {
			continue
		}
		edit := SeparationEdit{
			File: g.Path(), Apply: func(text string) (string, error) { return withoutOnboot(g, text) },
			Notice: "the guest may run in the former cluster", Remedy: fmt.Sprintf("guest %d may run twice; stop it on this node", g.VMID),
		}
		edits = append(edits, edit)
		if !c.config.Local {
			edit.File, edit.Apply = layout.PowerPath(g.VMID), func(string) (string, error) { return "stopped\n", nil }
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

// PrepareSeparation makes the SeparationEdits. In local mode they last only if the node leaves the
// cluster, like any other change.
func (c *Cluster) PrepareSeparation(ctx context.Context) (failed error) {
	if d, _, _ := c.config.Home.Definition(); c.config.Local && len(d.Nodes) < 2 {
		return nil
	}
	for _, edit := range append(c.editsOfHAGuests(), SeparationEdits...) {
		e, exists := c.config.Tree.Lookup(edit.File)
		if !exists {
			continue
		}
		text, err := edit.Apply(string(e.Data))
		if err == nil && text != string(e.Data) {
			c.log.Warn("a file is changed to separate this node", "path", edit.File, "reason", edit.Notice)
			err = c.put(ctx, &command.Command{Path: edit.File, Data: []byte(text), Expect: e.Version})
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", edit.Remedy, err))
		}
	}
	return failed
}
