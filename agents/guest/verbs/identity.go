package verbs

import (
	"context"
	"fmt"

	"etcpve/agents/storage/series"
	"etcpve/cfs/format/guest"
)

const allowMismatchKey = "allow-identity-mismatch"

// CheckSameGuest refuses to restore the backup of one guest over another, unless the task allows that.
// Archived is the identity in the backup's configuration.
//
// The series of a backup derives from its guest's ID, so it decides while it names a guest of this cluster.
// Otherwise the uids do. Between two guests without a uid nothing is refused, as before there were uids.
func (j Work) CheckSameGuest(ctx context.Context, archived guest.Identity) error {
	if !j.Replaces() || j.Bool(allowMismatchKey) {
		return nil
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	present := c.Main.Identity()
	if archived.UID == "" && present.UID == "" {
		return nil
	}
	owner, err := j.guestOfBackup(ctx)
	reason := ""
	switch {
	case err != nil:
		reason = fmt.Sprintf("cannot tell which guest the backup belongs to: %s", err)
	case owner == j.VMID:
	case owner != 0:
		reason = fmt.Sprintf("backup belongs to another guest: it was made of guest %d", owner)
	case archived.UID != "" && present.UID != "" && archived.UID != present.UID:
		reason = fmt.Sprintf("backup belongs to another guest: its uid '%s' differs from uid '%s' of the existing %s", archived.UID, present.UID, j.Name())
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%s - use '%s' to overwrite %s anyway", reason, allowMismatchKey, j.Name())
}

// guestOfBackup returns the VMID of the existing guest whose series has the task's backup, or 0.
func (j Work) guestOfBackup(ctx context.Context) (vmid uint32, err error) {
	name, err := j.seriesOfBackup(ctx)
	if err != nil {
		return 0, err
	}
	err = j.Tree.Retry(ctx, func() (err error) {
		vmid, err = series.Owner(j.Tree, name, j.VMID)
		return err
	})
	return vmid, err
}

// identifyRestored decides the identity of restored settings, which have that of the backup.
func (j Work) identifyRestored(ctx context.Context, s *guest.Section) error {
	if j.Replaces() { // the edit puts back the uid of the replaced guest, if that has one
		s.RemoveIdentity(j.Kind)
		return nil
	}
	archived := s.Identity().UID
	if j.Bool("unique") {
		archived = ""
	}
	if err := j.Identify(ctx, j.VMID, s, archived); err != nil {
		return err
	}
	switch uid := s.Identity().UID; {
	case archived == "" || uid == archived:
	case uid == "":
		j.Log.Warnf("the uid %s of the backup is left out, because a node with an older release could not read it", archived)
	default:
		j.Log.Printf("another guest has the uid %s of the backup, so this one gets the uid %s", archived, uid)
	}
	return nil
}
