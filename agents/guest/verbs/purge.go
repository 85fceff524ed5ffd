package verbs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/user"
)

func (j Work) read(ctx context.Context, path string) (string, error) {
	content, err := j.Read(ctx, path)
	return string(content), job.Gone(err)
}

// HighlyAvailable reports whether a guest is a resource of HA, even one to be ignored.
func (j Work) HighlyAvailable(ctx context.Context, vmid uint32) (bool, error) {
	text, err := j.read(ctx, resources.File)
	return resources.Parse(text).Named(resources.ID(j.Kind, vmid)), err
}

// purge takes a guest out of HA, of backup jobs and of replication.
func (j Work) purge(ctx context.Context) (err error) {
	for _, f := range format.Files() {
		if f.IsShared() && f.Pattern != user.File && slices.Contains(f.Refers, format.Guest) {
			err = errors.Join(err, j.removeReferences(ctx, f.Pattern))
		}
	}
	return err
}

// forgetAccess takes a guest out of its pool and revokes the permissions on it.
func (j Work) forgetAccess(ctx context.Context) error { return j.removeReferences(ctx, user.File) }

func (j Work) removeReferences(ctx context.Context, path string) error {
	return j.revise(ctx, path, func(text string) string {
		after, _ := format.Without(path, text, format.GuestObject(j.VMID))
		return after
	})
}

// Replicated refuses to remove a guest that is replicated.
func (j Work) Replicated(ctx context.Context) error {
	for _, kind := range []format.Kind{format.ReplicationJob, format.RemoteJob} {
		path, _ := format.DefinedIn(kind)
		text, err := j.read(ctx, path)
		if err != nil {
			return err
		}
		if jobs := format.Scan(path, text).ReferencesTo(format.GuestObject(j.VMID)); len(jobs) > 0 {
			return job.Wording(fmt.Sprintf("There is a %s '%s' for guest '%d' - Please remove that first.", kind, jobs[0].Owner, j.VMID))
		}
	}
	return nil
}
