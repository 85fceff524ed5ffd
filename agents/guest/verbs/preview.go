package verbs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
)

// A Preview is what an action would do to a guest now.
type Preview struct {
	Obstacle error // why it would be refused

	Removed         []string // the volumes that go
	Spared          []string // those that stay although their guest goes
	TrashDays       int      // how long the trash keeps what goes
	IsTrashOptional bool     // the parameter trash decides that
}

// previews make the checks of tasks and change nothing. Their Work has no task log.
var previews = map[string]func(Work, context.Context, *guest.Config) (Preview, error){
	"destroy":     Work.previewDestroy,
	"delete-disk": Work.previewDiskDeletion,
	"template": func(j Work, ctx context.Context, c *guest.Config) (Preview, error) {
		return Preview{Obstacle: j.checkTemplate(ctx, c)}, nil
	},
	"renumber": func(j Work, ctx context.Context, c *guest.Config) (Preview, error) {
		return Preview{Obstacle: j.checkRenames(ctx, c, 0)}, nil
	},
	"resize": func(j Work, ctx context.Context, c *guest.Config) (Preview, error) {
		_, err := j.resizable(ctx, c)
		return Preview{Obstacle: err}, nil
	},
	"linked-clone": func(j Work, _ context.Context, c *guest.Config) (Preview, error) {
		return Preview{Obstacle: Linkable(j.Catalog, j.Kind, c.Main, "")}, nil
	},
}

// Previewed returns the actions that Preview knows, sorted.
func Previewed() []string { return slices.Sorted(maps.Keys(previews)) }

// Preview returns what an action with the Work's parameters would do.
func (j Work) Preview(ctx context.Context, action string) (Preview, error) {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return Preview{}, err
	}
	p, err := previews[action](j, ctx, c)
	p.Obstacle = cmp.Or(guestkit.CheckLock(c), p.Obstacle)
	return p, err
}

func (j Work) previewDestroy(ctx context.Context, c *guest.Config) (p Preview, err error) {
	_, p.Obstacle = j.checkDestroy(ctx, c)
	if p.Spared, err = j.takenOut(c); err != nil {
		return p, err
	}
	p.Removed = slices.DeleteFunc(trash.OwnVolumes(c), func(volume string) bool { return slices.Contains(p.Spared, volume) })
	p.TrashDays, p.IsTrashOptional, err = trash.Dir(ctx, j.Tree).DaysOfDestroyed(j.Bool("trash"))
	return p, err
}

// previewDiskDeletion is about the deletion of an unused disk's line. Another guest's volume only loses that line.
func (j Work) previewDiskDeletion(ctx context.Context, c *guest.Config) (p Preview, err error) {
	key := j.Text("disk")
	if !guestkit.IsBareVolume(key) || !c.Main.Has(key) {
		return p, fmt.Errorf("'%s' is not an unused disk of %s", key, j.Name())
	}
	if p.Obstacle = edit.CheckProtection(j.Kind, c.Main, []string{key}); p.Obstacle != nil {
		return p, nil
	}
	old := c.Main.Get(key)
	c.Main.Delete(key)
	if p.Removed, p.Obstacle = j.GiveUp(c, key, old); len(p.Removed) == 0 {
		return p, nil
	}
	p.Obstacle = j.basesFree(ctx, slices.Values(p.Removed))
	for drive, value := range edit.Waiting(j.Said(j.VMID)) {
		if guest.IsVolume(j.Kind, drive) && !guestkit.IsBareVolume(drive) && guest.BareVolume(value) == p.Removed[0] {
			p.Obstacle = fmt.Errorf("%s still runs with this disk as %s; remove the disk after its next restart", j.Name(), drive)
		}
	}
	p.TrashDays, err = j.Catalog.TrashDays(ctx, p.Removed[0])
	return p, err
}
