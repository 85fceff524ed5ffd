package methods

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/backup"
	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/cfs/format/tasks"
)

// seesStorage refuses callers who may not see the storage that they name, or the default one.
func (d domain) seesStorage(c *method.Call) error {
	if d.mayUseTarget(c, c.Values, "Datastore.Audit") == nil {
		return nil
	}
	return d.mayUseTarget(c, c.Values, "Datastore.AllocateSpace")
}

// defaults are the settings of the node, and of the storage if one is named, over those
// that are built in.
func (d domain) defaults(_ context.Context, c *method.Call) (any, error) {
	own, _, err := backup.Defaults(d.Defaults)
	if err != nil {
		return nil, err
	}
	rules, r := tasks.BackupKeys(), method.Record{}
	for key, rule := range rules {
		if rule.Default != nil {
			r[key] = method.Typed(rule, fmt.Sprint(rule.Default))
		}
	}
	for key, value := range own {
		if rules[key] != nil {
			r[key] = method.Typed(rules[key], strings.ReplaceAll(value, "\n", ","))
		}
	}
	if id := c.Values["storage"]; id != "" {
		s, _, err := d.Catalog.Find(id)
		if err != nil {
			return nil, err
		}
		if err := s.Keeps(storage.Backup); err != nil {
			return nil, err
		}
		r["storage"] = id
		r.Put("prune-backups", s.Retention())
	} else if id, _ := backup.Target(nil, own); id != "" {
		r["storage"] = id
		if s, _, err := d.Catalog.Find(id); err == nil { // else a backup fails, and says why
			r.Put("prune-backups", s.Retention())
		}
	}
	if !c.Can("/nodes/"+c.Values["node"], "Sys.Audit") {
		delete(r, "mailto")
		delete(r, "ionice")
	}
	if !c.Can("/pool/"+own["pool"], "Pool.Audit") {
		delete(r, "pool")
	}
	for _, key := range forRoot {
		if !c.Root() {
			delete(r, key)
		}
	}
	return r, nil
}

// seesBackup refuses callers who may not use a backup.
func (d domain) seesBackup(c *method.Call) error {
	if c.Shell() {
		return nil
	}
	at, err := d.Catalog.Locate(c.Values["volume"])
	if err != nil {
		return err
	}
	can := func(path, privilege string) bool { return c.Can(path, privilege) }
	parse := func(string) (storage.Volume, error) { return at.ForAccess(can), nil }
	return method.Forbid(storage.CheckUse(at.ID.String(), parse, storage.Backup, 0, c.Root(), can))
}

// mayExtract also requires VM.Backup on the guest, even of those who manage the storage.
func (d domain) mayExtract(c *method.Call) error {
	if err := d.seesBackup(c); err != nil || c.Shell() {
		return err
	}
	at, err := d.Catalog.Locate(c.Values["volume"])
	if err != nil {
		return err
	}
	return require(c, fmt.Sprintf("/vms/%d", at.Volume.VMID), "VM.Backup")
}

func (d domain) extract(ctx context.Context, c *method.Call) (any, error) {
	return d.Config(ctx, c.Values["volume"])
}
