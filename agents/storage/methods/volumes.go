package methods

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/prune"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// name returns the volume ID that a call names, whole or without its storage.
func name(c *method.Call) (string, error) {
	volume, id := c.Values["volume"], c.Values["storage"]
	if !strings.Contains(volume, ":") {
		if id == "" {
			return "", method.BadParameter(map[string]string{"volume": "no storage specified - incomplete volume ID"})
		}
		return id + ":" + volume, nil
	}
	if at, _, _ := strings.Cut(volume, ":"); id != "" && at != id {
		return "", method.BadParameter(map[string]string{"volume": fmt.Sprintf("storage ID mismatch (%s != %s)", at, id)})
	}
	return volume, nil
}

// contents is a volume as it is listed.
func contents(id string, i storage.Info) method.Record {
	r := method.Record{"volid": id + ":" + i.Name, "content": i.Content, "format": i.Format, "size": i.Size}
	for key, number := range map[string]int64{"used": i.Used, "ctime": i.Created, "vmid": int64(i.VMID)} {
		if number != 0 {
			r[key] = number
		}
	}
	if specific := contenttype.OfVolume(i.Content, i.Name); specific != i.Content {
		r["vtype"] = specific
	}
	r.Put("parent", i.Parent)
	r.Put("subtype", i.Subtype)
	r.Put("notes", i.Notes)
	r.Put("encrypted", i.Encrypted)
	if i.Verified != "" {
		r["verification"] = method.Record{"state": i.Verified}
	}
	if i.Protected {
		r["protected"] = 1
	}
	return r
}

// content lists the volumes that the caller may use.
func (d domain) content(ctx context.Context, c *method.Call) (any, error) {
	id, content := c.Values["storage"], c.Values["content"]
	s, plugin, err := d.Activate(ctx, id)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	general := contenttype.General(content)
	if content != "" && !s.Content().Has(general) {
		return all, nil
	}
	vmid, _ := strconv.ParseUint(c.Values["vmid"], 10, 32) // 0 if it was not given
	found, err := d.List(ctx, id, general, uint32(vmid))
	if err != nil {
		return nil, err
	}
	tree := view.Of(d.Tree)
	if vmid != 0 {
		tree = tree.OnlyGuest(uint32(vmid))
	}
	guests := series.Report{View: tree}
	bin := trash.Of(tree)
	deleted, _ := bin.VMIDs() // a trash that cannot be read marks nothing, and a removal looks again
	for _, i := range found {
		if content != general && content != contenttype.OfVolume(i.Content, i.Name) {
			continue
		}
		at, err := d.LocateOn(s, plugin, i.Name)
		at.Listed = &i
		if c.Shell() || err == nil && at.Usable(c) == nil {
			r := contents(id, i)
			if isOfFormerGuest(i, &guests) {
				r["former"] = 1
			}
			if err == nil && slices.Contains(deleted, i.VMID) {
				d.markTrash(r, bin, at)
			}
			all = append(all, r)
		}
	}
	return all, nil
}

// markTrash adds the trash entry that lists a volume, and the name that its guest had.
func (d domain) markTrash(r method.Record, bin trash.Bin, at storage.Located) {
	entries, _ := d.InTrash(at) // the list of the trash warns of damaged entries
	if len(entries) > 0 {
		r["trash"] = entries[0].Name
		r.Put("trash-name", bin.NameOf(entries[0]))
	}
}

// previewFree says why free would refuse a volume, and whether the volume would go to the trash.
func (d domain) previewFree(ctx context.Context, c *method.Call) (any, error) {
	id, err := name(c)
	if err != nil {
		return nil, err
	}
	at, err := d.Locate(id)
	if err != nil {
		return nil, err
	}
	days, err := d.TrashDays(ctx, id)
	if d.IsInTrash(id) {
		days = 0
	}
	r := method.Record{"trash-days": days}
	if obstacle := d.CheckRemove(ctx, at); obstacle != nil {
		r["obstacle"] = obstacle.Error()
	}
	return r, err
}

// isOfFormerGuest reports whether a backup is not known to be of the guest that has its VMID now.
func isOfFormerGuest(i storage.Info, guests *series.Report) bool {
	if i.Content != storage.Backup || i.VMID == 0 {
		return false
	}
	present, err := guests.Present(i.VMID)
	if err != nil {
		return true
	}
	return present.Exists && !present.Owns(i.Series, i.Created)
}

// volume tells of one volume.
func (d domain) volume(ctx context.Context, c *method.Call) (any, error) {
	id, err := name(c)
	if err != nil {
		return nil, err
	}
	at, err := d.Locate(id)
	if err == nil {
		err = at.Usable(c)
	}
	if err != nil {
		return nil, err
	}
	found, err := d.List(ctx, at.ID.Storage, at.Volume.Content, at.Volume.VMID)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(found, func(i storage.Info) bool { return i.Name == at.ID.Name })
	if i < 0 {
		return nil, fmt.Errorf("no such volume '%s'", id)
	}
	path, err := d.MountedPath(ctx, id)
	if err != nil {
		return nil, err
	}
	r := method.Record{"path": path, "size": found[i].Size, "used": found[i].Used, "format": found[i].Format}
	if a, _, err := d.Annotator(id); err == nil {
		notes, err := a.Notes(ctx, at.Config, at.Volume)
		if err != nil {
			return nil, err
		}
		r.Put("notes", notes)
		r["protected"] = method.Flag(found[i].Protected)
	}
	return r, nil
}

// annotate changes what is kept beside a backup.
func (d domain) annotate(ctx context.Context, c *method.Call) (any, error) {
	id, err := name(c)
	if err != nil {
		return nil, err
	}
	a, at, err := d.Annotator(id)
	if err == nil {
		err = at.Usable(c)
	}
	if c.Bool("protected") && err == nil {
		err = prune.MayProtect(ctx, d.Catalog, at.ID.Storage, at.Volume.VMID, at.Volume.Name, c.Shell() || c.Can("/storage/"+at.ID.Storage, "Datastore.Allocate"))
	}
	if notes, given := c.Values["notes"]; given && err == nil {
		err = a.SetNotes(ctx, at.Config, at.Volume, notes)
	}
	if protected, given := c.Values["protected"]; given && err == nil {
		err = a.Protect(ctx, at.Config, at.Volume, protected == "1")
	}
	return nil, err
}

// alloc creates a volume, or has it created, and returns its ID.
func (d domain) alloc(ctx context.Context, c *method.Call) (any, error) {
	v := c.Values
	r, err := request(v)
	if err != nil {
		return nil, err
	}
	if c.Shell() {
		id, err := d.AllocUnattached(ctx, v["storage"], r)
		return id.String(), err
	}
	f, err := task.Asking{Tree: d.Tree, Node: d.Node}.Begin(ctx, task.Request{
		Type: storage.AllocTask, ID: v["vmid"] + "@" + v["storage"], User: c.Caller.String(), Params: map[string]string{
			storage.KeyPlace: v["storage"], storage.KeyOwner: v["vmid"], storage.KeyName: r.Name, storage.KeyFormat: r.Format, storage.KeyBytes: strconv.FormatInt(r.Bytes, 10)},
	}, storage.KeyVolume)
	return f.Request.Params[storage.KeyVolume], err
}

// request is the volume that somebody asks for.
func request(v schema.Values) (r storage.Request, err error) {
	vmid, err := strconv.ParseUint(v["vmid"], 10, 32)
	if err != nil {
		return r, fmt.Errorf("vmid: %w", err)
	}
	r = storage.Request{VMID: uint32(vmid), Name: v["filename"], Format: v["format"]}
	for _, format := range []string{"raw", "qcow2", "vmdk", "subvol"} {
		if !strings.HasSuffix(r.Name, "."+format) {
			continue
		}
		if r.Format != "" && r.Format != format {
			return r, method.BadParameter(map[string]string{"format": fmt.Sprintf("different storage formats (%s != %s)", r.Format, format)})
		}
		r.Format = format
	}
	r.Bytes, err = sizeOf(v["size"])
	return r, err
}

// sizeOf reads a size in KiB, or with M or G.
func sizeOf(text string) (int64, error) {
	shift := 10
	switch {
	case strings.HasSuffix(text, "M"):
		shift = 20
	case strings.HasSuffix(text, "G"):
		shift = 30
	}
	n, err := strconv.ParseInt(strings.TrimRight(text, "MG"), 10, 64)
	if err != nil || n > 1<<62>>shift {
		return 0, method.BadParameter(map[string]string{"size": fmt.Sprintf("'%s' is too large", text)})
	}
	return n << shift, nil
}

// free removes a volume, or has it removed. Who grants some time for it need not follow
// the task.
func (d domain) free(ctx context.Context, c *method.Call) (any, error) {
	id, err := name(c)
	if err != nil {
		return nil, err
	}
	if c.Shell() {
		return id, d.Remove(ctx, id, c.Caller.String())
	}
	at, err := d.Locate(id)
	if err != nil {
		return nil, err
	}
	needs := []method.Need{{Path: "/storage/" + at.ID.Storage, Privileges: []string{"Datastore.Allocate"}}}
	owner := fmt.Sprint(at.Volume.VMID)
	can := func(path, privilege string) bool { return c.Can(path, privilege) }
	if at.Volume.Content == storage.Backup && at.ForAccess(can).VMID != 0 {
		needs = []method.Need{{Path: "/storage/" + at.ID.Storage, Privileges: []string{"Datastore.AllocateSpace"}}, {Path: "/vms/" + owner, Privileges: []string{"VM.Backup"}}}
	}
	for _, need := range needs {
		if err := c.May(need); err != nil {
			return nil, err
		}
	}
	work := at.ID.Storage
	if at.Volume.VMID != 0 {
		work = owner + "@" + work
	}
	begun, err := task.Asking{Tree: d.Tree, Node: d.Node}.Hand(ctx, task.Request{
		Type: storage.FreeTask, ID: work, User: c.Caller.String(), Params: map[string]string{storage.KeyVolume: id}})
	if err != nil {
		return nil, err
	}
	return task.Delayed(ctx, d.Tree, begun, c.Values["delay"])
}
