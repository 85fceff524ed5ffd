package verbs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest"
	"etcpve/agents/guest/job"
	config "etcpve/cfs/format/guest"
)

// replacesKey is where a task notes that the guest was there before.
const replacesKey = "replaces"

// Replaces reports whether the guest that a task makes takes the place of another.
func (j Work) Replaces() bool { return j.Params[replacesKey] != "" }

// Claim locks the VMID for a task that makes its guest of a backup, with an empty
// configuration if there is none. One that is to be replaced stays as it is until the other is
// complete.
func (j Work) Claim(ctx context.Context) error {
	allow, err := j.DeferStart(ctx, j.VMID)
	if err != nil {
		return err
	}
	defer allow()
	emsg := fmt.Sprintf("unable to restore %s -", j.Name())
	g, exists, err := j.Find(ctx, j.VMID)
	switch {
	case err != nil:
		return err
	case !exists:
		return j.Reserve(ctx, j.VMID, guest.LockCreate)
	case !j.Truth("force") || g.Kind != j.Kind || g.Node != j.Node:
		return fmt.Errorf("%s %s %d already exists on node '%s'", emsg, guest.Noun(g.Kind), j.VMID, g.Node)
	}
	running, err := j.Running(ctx, j.VMID)
	if err == nil && running {
		err = fmt.Errorf("%s %s is running", emsg, strings.ToLower(guest.Noun(j.Kind)))
	}
	if err == nil {
		err = j.Keep(replacesKey, "1")
	}
	if err != nil {
		return err
	}
	return j.Edit(ctx, j.VMID, func(c *config.Config) error {
		switch lock := c.Main.Get("lock"); {
		case c.Main.Bool(j.Kind, "protection"):
			return fmt.Errorf("%s protection mode enabled", emsg)
		case lock != "":
			return fmt.Errorf("%s %s is locked (%s)", emsg, guest.Noun(j.Kind), lock)
		}
		c.Main.Set("lock", guest.LockCreate)
		return nil
	})
}

// ReplaceBy puts a configuration into effect, and removes the volumes that are no
// more the guest's. One that is locked still is not complete: they stay, as all that there may
// be.
func (j Work) ReplaceBy(ctx context.Context, c *config.Config) error {
	var doomed []string
	err := j.Edit(ctx, j.VMID, func(now *config.Config) error {
		doomed = slices.Sorted(maps.Keys(job.VolumesOf(now)))
		now.Main, now.Pending = c.Main, c.Pending
		clear(now.Snapshots)
		clear(now.Special)
		return errors.Join(j.Doom(doomed), j.Completing())
	})
	if err != nil || c.Main.Get("lock") != "" {
		return err
	}
	return j.FreeDoomed(context.WithoutCancel(ctx), doomed)
}

// UndoReplace takes back a guest that could not be made of a backup. One that was to be
// replaced is as before.
func (j Work) UndoReplace(ctx context.Context) error {
	if err := j.Incomplete(ctx); err != nil {
		return err
	}
	if !j.Replaces() {
		return j.UndoNew(ctx, j.VMID, guest.LockCreate)
	}
	err := j.Edit(ctx, j.VMID, func(c *config.Config) error {
		if c.Main.Get("lock") == guest.LockCreate {
			c.Main.Delete("lock")
		}
		return nil
	})
	return errors.Join(job.Gone(err), j.Discard(ctx))
}

// RepairReplace undoes what a dead agent began, or finishes it if the other guest is
// in effect already.
func (j Work) RepairReplace(ctx context.Context) error {
	if err := errors.Join(j.UndoReplace(ctx), j.RepairDoomed(ctx)); err != nil {
		return err
	}
	return j.GoOn(ctx)
}
