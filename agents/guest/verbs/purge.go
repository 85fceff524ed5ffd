package verbs

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/rules/attachment"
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

// removeReferences takes a guest out of its pool, and revokes the permissions and port forwards that
// lead to it. With purge, it also takes the guest out of HA, of backup jobs and of replication.
func (j Work) removeReferences(ctx context.Context) (err error) {
	for _, file := range attachment.SharedFiles() {
		if RemovesReferencesIn(file, j.Bool("purge")) {
			err = errors.Join(err, j.revise(ctx, file, func(text string) string { return attachment.Without(file, text, j.VMID) }))
		}
	}
	return err
}

// RemovesReferencesIn reports whether destroying a guest takes it out of a shared file.
func RemovesReferencesIn(file string, purge bool) bool {
	return purge || attachment.GrantsAccess(file)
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
