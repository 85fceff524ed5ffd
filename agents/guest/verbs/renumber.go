package verbs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// renumberLock is a lock that all releases know, and that no start ignores.
const renumberLock = "migrate"

// Renumber gives a stopped guest another VMID. pmxcfs moves its firewall and memberships in the commit that
// renames its file, and the volumes follow. Without newid it completes a rename that an operator has made.
func (j Work) Renumber(ctx context.Context) error {
	to, err := j.renumbered()
	if err != nil {
		return err
	}
	if err := j.checkRenumber(ctx, to.VMID); err != nil {
		return fmt.Errorf("unable to renumber %s - %w", j.Name(), err)
	}
	if err := j.Keep(job.BegunKey, "1"); err != nil {
		return err
	}
	if to.VMID != j.VMID {
		j.Log.Printf("renaming %s to %s", j.Path(j.VMID), j.Path(to.VMID))
	}
	err = j.Commit(ctx, func(in job.Job) error {
		err := in.Edit(ctx, j.VMID, func(c *guest.Config) error { c.Main.Set("lock", renumberLock); return nil })
		if err != nil || to.VMID == j.VMID {
			return err
		}
		return in.Tree.RenameExclusive(j.Path(j.VMID), j.Path(to.VMID))
	})
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	if err := to.completeRenumber(ctx); err != nil {
		return err // the repair tries once more, and unlocks the guest
	}
	return to.RemoveLock(ctx, to.VMID, renumberLock)
}

// renumbered returns the task as one about the guest with its new VMID.
func (j Work) renumbered() (_ Work, err error) {
	if id := j.Text("newid"); id != "" {
		j.VMID, err = conf.VMID(id)
		j.Catalog = j.Catalog.For(j.VMID)
	}
	return j, err
}

func (j Work) checkRenumber(ctx context.Context, newID uint32) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	running, err := j.Running(ctx, j.VMID)
	if err != nil || running {
		return errors.Join(err, onlyIf(running, "it is running"))
	}
	if err := j.Catalog.For(j.VMID).AwaitClosed(ctx); err != nil { // to the new VMID, the old one is another guest
		return err
	}
	if err := j.checkVacant(ctx, newID); err != nil {
		return err
	}
	return j.checkRenames(ctx, c, newID)
}

func (j Work) checkRenames(ctx context.Context, c *guest.Config, newID uint32) error {
	volumes, err := j.volumesToRename(ctx, c, newID)
	for _, volume := range volumes {
		if err == nil {
			err = j.Catalog.For(j.VMID).CheckRename(ctx, volume)
		}
	}
	return err
}

func onlyIf(condition bool, text string) error {
	if condition {
		return errors.New(text)
	}
	return nil
}

// checkVacant refuses a VMID that has a guest, or a firewall file that would replace this guest's.
func (j Work) checkVacant(ctx context.Context, newID uint32) error {
	if newID == j.VMID {
		return nil
	}
	bin := trash.Dir(ctx, j.Tree)
	other, taken, err := j.Find(ctx, newID)
	if err != nil || taken || bin.Runs(newID) {
		return errors.Join(err, onlyIf(taken, other.Path()+" exists"), onlyIf(!taken && err == nil, fmt.Sprintf("a deleted guest with the VMID %d is still running", newID)))
	}
	ours, e1 := bin.View.Text(layout.FirewallPath(j.VMID))
	theirs, e2 := bin.View.Text(layout.FirewallPath(newID))
	entries, e3 := bin.Entries(newID)
	isLeftover := slices.ContainsFunc(entries, func(e trash.Entry) bool {
		kept, _ := bin.View.Text(e.FirewallPath())
		return e.State != trash.Stored && kept == theirs
	})
	conflicts := ours != "" && theirs != "" && ours != theirs && !isLeftover
	return errors.Join(e1, e2, e3, onlyIf(conflicts, layout.FirewallPath(newID)+" exists and differs from the guest's own"))
}

// volumesToRename returns the guest's volumes that are not named after newID. A volume of another
// guest that still exists, or that is in the trash for another reason, keeps its name.
func (j Work) volumesToRename(ctx context.Context, c *guest.Config, newID uint32) (all []string, err error) {
	bin := trash.Dir(ctx, j.Tree)
	left, err := bin.LeftBehind(j.VMID)
	for _, volume := range slices.Sorted(maps.Keys(job.VolumesOf(c))) {
		owner := trash.OwnerOf(volume)
		if err != nil || owner == 0 || owner == newID {
			continue
		}
		var ownerExists bool
		_, ownerExists, err = bin.View.Locate(owner)
		wasOurs := slices.ContainsFunc(left, func(e trash.Entry) bool { return slices.Contains(e.Volumes, volume) })
		isOrphan := !ownerExists && !j.Catalog.IsInTrash(volume)
		if isOurs := owner == j.VMID || wasOurs || isOrphan; isOurs && !j.isUnusedAndGone(ctx, c, volume) {
			all = append(all, volume)
		}
	}
	return all, err
}

// isUnusedAndGone reports whether only an unusedN line names a volume that does not exist, as after a rename by hand.
func (j Work) isUnusedAndGone(ctx context.Context, c *guest.Config, volume string) bool {
	if slices.ContainsFunc(inventory.Mentions(c), func(m inventory.Mention) bool { return m.Volume == volume && !strings.HasPrefix(m.Key, "unused") }) {
		return false
	}
	isGone, _ := j.IsGone(ctx, volume) // the rename reports a storage that fails
	return isGone
}

// completeRenumber moves the volumes, and the memberships that a plain rename has left behind, to
// the guest's present VMID. It may be repeated.
func (j Work) completeRenumber(ctx context.Context) error {
	bin := trash.Dir(ctx, j.Tree)
	var left []trash.Entry
	var warnings []string
	transfer := func(in job.Job) (err error) {
		staged := trash.Dir(ctx, in.Tree)
		staged.Batched, warnings = true, nil
		staged.Warn = func(text string) { warnings = append(warnings, text) }
		left, err = staged.TransferLeftBehind(j.Files.Guest(j.VMID))
		return err
	}
	err := j.Tree.Retry(ctx, func() error { return j.renumberInDependants(ctx) })
	if err == nil {
		err = j.Commit(ctx, transfer)
	}
	for _, e := range left {
		j.Log.Printf("moving the firewall and memberships of %d to %d", e.VMID, j.VMID)
	}
	for _, text := range warnings {
		j.Log.Warnf("%s", text)
	}
	if err == nil {
		err = j.renameVolumes(ctx)
	}
	if err == nil && len(left) > 0 {
		err = j.Tree.Retry(ctx, func() error { return j.inheritRecord(ctx, bin, left[len(left)-1]) })
	}
	if err != nil {
		return fmt.Errorf("%w; the guest is %s now: renumber it again without a new VMID to finish", err, j.Name())
	}
	return j.Tree.Retry(ctx, func() error { return bin.ForgetLeftBehind(j.VMID) })
}

// inheritRecord takes over the records that the guest has left in the trash entry of its last VMID.
func (j Work) inheritRecord(ctx context.Context, bin trash.Bin, left trash.Entry) error {
	if err := replica.Inherit(ctx, j.Tree, j.VMID, j.Node, left); err != nil {
		return err
	}
	earlier, err := inventory.ReadFile(bin.View, left.InventoryPath())
	if err != nil || earlier.Serial == 0 {
		return err
	}
	claims, err := j.Log.Claims()
	if err != nil {
		return err
	}
	if earlier.Created != 0 { // its series must not change if it is now taken for a guest that has moved in
		earlier.Backups.Continues = series.OfRecord(earlier)
	}
	renamed := map[string]string{}
	for now, old := range claims {
		renamed[old] = now
	}
	return inventory.Update(ctx, j.Tree, j.VMID, func(r *inventory.Record) { r.Inherit(earlier, renamed) })
}

func (j Work) renameVolumes(ctx context.Context) error {
	if err := j.recordRenames(ctx); err != nil {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	volumes, err := j.volumesToRename(ctx, c, j.VMID)
	for _, volume := range volumes {
		if err == nil {
			err = errors.Join(j.renameVolume(ctx, volume), j.recordRenames(ctx))
		}
	}
	return err
}

// renameVolume changes only the VMID in a volume's name, unless that name is taken. The task claims
// the new name beforehand, with the old one as its purpose.
func (j Work) renameVolume(ctx context.Context, volume string) error {
	at, err := j.Catalog.Locate(volume)
	if err != nil {
		return err
	}
	r := storage.Request{VMID: j.VMID, Chosen: func(name string) error {
		return j.Tree.Retry(ctx, func() error { return j.Log.Claim(volume, at.ID.Storage+":"+name) })
	}}
	r.Name = strings.Replace(at.Volume.File, fmt.Sprintf("-%d-", at.Volume.VMID), fmt.Sprintf("-%d-", j.VMID), 1)
	taken, err := j.Catalog.List(ctx, at.ID.Storage, job.Content(j.Kind), j.VMID)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(taken, func(i storage.Info) bool { return filepath.Base(i.Name) == r.Name }) {
		if r.Name = ""; guest.IsCloudInit(volume) { // its name is what makes it a cloud-init drive
			return fmt.Errorf("volume '%s': storage '%s' has a cloud-init drive for VMID %d already", volume, at.ID.Storage, j.VMID)
		}
	}
	now, err := j.Catalog.For(j.VMID).Rename(ctx, volume, r)
	if err == nil {
		j.Log.Printf("renamed volume '%s' to '%s'", volume, now)
	}
	return err
}

// recordRenames puts the new names of volumes into all sections of the configuration.
func (j Work) recordRenames(ctx context.Context) error {
	claims, err := j.Log.Claims()
	if err != nil {
		return err
	}
	text, err := j.read(ctx, j.Path(j.VMID))
	for now, old := range claims {
		name := regexp.MustCompile(`(?m)([ \t=:])` + regexp.QuoteMeta(old) + `(,|[ \t\r]*$)`)
		if err != nil || !name.MatchString(text) {
			continue
		}
		if _, err = j.Catalog.LookUp(ctx, old); errors.Is(err, storage.ErrNoVolume) {
			err = errors.Join(j.Catalog.ReleaseFromTrash(ctx, old), j.EditText(ctx, j.Path(j.VMID), func(text []byte) ([]byte, error) {
				return name.ReplaceAll(text, []byte("${1}"+now+"${2}")), nil
			}))
		}
	}
	return err
}

// RepairRenumber goes on if the guest's file has its new name, and else only unlocks the guest.
func (j Work) RepairRenumber(ctx context.Context) error {
	to, err := j.renumbered()
	if err != nil || !j.Bool(job.BegunKey) {
		return nil // it was refused
	}
	c, err := to.Load(ctx, to.VMID)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	left, _ := trash.Dir(ctx, j.Tree).LeftBehind(to.VMID)
	old, _ := j.Load(ctx, j.VMID)
	isRenamed := to.VMID == j.VMID || old == nil || old.Main.Get("lock") != renumberLock && len(left) > 0
	if c != nil && c.Main.Get("lock") == renumberLock && isRenamed {
		// The lock goes even after a failure, as the configuration names each volume by its present name.
		return errors.Join(to.completeRenumber(ctx), to.RemoveLock(ctx, to.VMID, renumberLock))
	}
	if isLost, err := j.Log.HasLost(ctx, j.VMID); isLost || err != nil {
		return err
	}
	return job.Gone(j.RemoveLock(ctx, j.VMID, renumberLock))
}
