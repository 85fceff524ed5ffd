package storage

import (
	"context"
	"fmt"
	"slices"
)

// An Annotator keeps notes of backups, and protects them from being removed.
type Annotator interface {
	// Notes returns all that was noted.
	Notes(ctx context.Context, c *Config, v Volume) (string, error)
	SetNotes(ctx context.Context, c *Config, v Volume, notes string) error
	Protect(ctx context.Context, c *Config, v Volume, protected bool) error
}

// Annotator returns the ability of the storage of a backup, and the backup.
func (c Catalog) Annotator(text string) (Annotator, Located, error) {
	at, err := c.Locate(text)
	if err != nil {
		return nil, at, err
	}
	a, ok := at.Plugin.(Annotator)
	if !ok || at.Volume.Content != Backup {
		return nil, at, at.unsupported("notes and protection of '" + at.Volume.Name + "'")
	}
	return a, at, nil
}

// MayProtect refuses one more protected backup of a guest than a storage allows. Name is that of
// the backup, "" for one that is still to be made.
func (c Catalog) MayProtect(ctx context.Context, id string, vmid uint32, name string, privileged bool) error {
	s, _, err := c.Find(id)
	if err != nil {
		return err
	}
	limit := s.MaxProtected(privileged)
	if limit < 0 || vmid == 0 {
		return nil
	}
	all, err := c.List(ctx, id, Backup, vmid)
	others := slices.DeleteFunc(all, func(i Info) bool { return !i.Protected || i.Name == name })
	if err == nil && len(others) >= limit {
		err = fmt.Errorf("the number of protected backups per guest is limited to %d on storage '%s'", limit, id)
	}
	return err
}
