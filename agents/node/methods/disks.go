package methods

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/lun"
	"etcpve/agents/kit/lvmguard"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// Tasks about disks, as Proxmox VE calls them.
const (
	wipeTask = "wipedisk"
	initTask = "diskinit"
)

// disks are the methods about the disks of a node.
func (d domain) disks() []method.Method {
	const at = " /nodes/{node}/disks"
	device := tasks.Parameters(wipeTask)
	begin := func(kind string, find func(context.Context, string) (block, error)) func(context.Context, *method.Call) (any, error) {
		return func(ctx context.Context, c *method.Call) (any, error) {
			b, err := find(ctx, c.Values["disk"])
			if err != nil {
				return nil, err
			}
			return d.hand(ctx, c, task.Request{Type: kind, ID: b.Name, Params: map[string]string{"disk": b.Path, "uuid": c.Values["uuid"]}})
		}
	}
	return []method.Method{
		{At: "GET" + at, Text: "List the API paths for the node's disks.", Below: "name"},
		{At: "GET" + at + "/list", Text: "List the physical disks of a node and how they are used.", OnNode: true, Do: d.listDisks, Columns: "devpath type size used model serial health wearout",
			Needs: []method.Need{{Or: append(method.On("/", "Sys.Audit"), method.On("/nodes/{node}", "Sys.Audit")...)}}, Keys: schema.Keys{
				"include-partitions": schema.Bool().Else(0).Help("List partitions too."),
				"skipsmart":          schema.Bool().Else(0).Help("Skip the SMART health check."),
				"type":               schema.Choice("unused", "journal_disks").Help("List only unused disks, or only disks that can hold a journal (unused or with a GPT)."),
			}},
		{At: "GET" + at + "/smart", Text: "Show the SMART health data of a disk.", OnNode: true, Needs: method.On("/", "Sys.Audit"), Do: d.smart,
			Keys: device.With(schema.Keys{"healthonly": schema.Bool().Help("Return only the overall health status.")})},
		{At: "PUT" + at + "/wipedisk", Text: "Wipe a disk or partition. All data on it is lost.", OnNode: true, For: method.Root, Do: begin(wipeTask, d.wipeable), Keys: device},
		{At: "POST" + at + "/initgpt", Text: "Initialize an unused disk with a GPT partition table.", OnNode: true, Needs: method.On("/", "Sys.Modify"), Do: begin(initTask, d.emptyDevice),
			Keys: tasks.Parameters(initTask)},
	}
}

// A block is a disk or a part of it, as lsblk(8) says it.
type block struct {
	Name, Path, Type                        string
	Model, Serial, Vendor, WWN, Tran        string
	FSType, PTType, PartTypeName, PartLabel string

	Size        int64
	Rota        bool
	MountPoints []string
	Children    []block

	guest string // such as "VM 100", if it is passed to one
}

// virtualDisk matches the devices that lsblk calls disks, but that are memory or the volumes of guests.
var virtualDisk = lazyregexp.New(`^(zram|ram|zd|rbd|nbd|drbd)\d`)

// lsblk returns these devices, or else all.
func (d domain) lsblk(ctx context.Context, paths ...string) ([]block, error) {
	columns := "NAME,PATH,TYPE,MODEL,SERIAL,VENDOR,WWN,TRAN,FSTYPE,PTTYPE,PARTTYPENAME,PARTLABEL,SIZE,ROTA,MOUNTPOINTS"
	out, err := d.Run.Run(ctx, host.Command{Argv: append([]string{"lsblk", "--json", "--bytes", "--output", columns}, paths...)})
	if err != nil {
		return nil, err
	}
	var said struct{ BlockDevices []block }
	if err := json.Unmarshal(out, &said); err != nil {
		return nil, fmt.Errorf("lsblk: %w", err)
	}
	return said.BlockDevices, nil
}

// blocks are the node's disks.
func (d domain) blocks(ctx context.Context) ([]block, error) {
	all, err := d.lsblk(ctx)
	if err != nil {
		return nil, err
	}
	namespaces := lun.Machine{Root: d.root()}.Namespaces()
	all = slices.DeleteFunc(all, func(b block) bool {
		isDisk := (b.Type == "disk" || b.Type == "loop") && b.Size > 0 // unlike a DVD or an empty loop device
		isRemote := b.Tran == "iscsi" || slices.ContainsFunc(namespaces, func(l lun.LUN) bool { return l.Device == b.Name })
		isVolume := virtualDisk.MatchString(b.Name) || isRemote // a guest of any node may have a LUN
		return !isDisk || isVolume || d.isTemporaryLoop(b)
	})
	passed, err := d.passedDevices()
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].noteGuest(passed)
		d.sign(ctx, &all[i])
		for k := range all[i].Children {
			d.sign(ctx, &all[i].Children[k])
		}
	}
	return all, nil
}

// isTemporaryLoop reports whether a device is a loop device that ends with its mount, as those of
// containers' volumes do. Monitors would discover each of them as a disk without a health status.
func (d domain) isTemporaryLoop(b block) bool {
	autoclear, _ := os.ReadFile(filepath.Join(d.root(), "sys/block", b.Name, "loop/autoclear")) // other devices have no such file
	return strings.TrimSpace(string(autoclear)) == "1"
}

// sign finds out what is on a disk or partition if lsblk does not say it, which has it from
// udev alone. One that cannot be read has nothing.
func (d domain) sign(ctx context.Context, b *block) {
	if b.FSType != "" || b.PTType != "" || b.Type != "disk" && b.Type != "loop" && b.Type != "part" {
		return
	}
	out, _ := d.Run.Run(ctx, host.Command{Argv: []string{"wipefs", "--json", b.Path}})
	var found struct{ Signatures []struct{ Type string } }
	if json.Unmarshal(out, &found) != nil {
		return
	}
	for _, s := range found.Signatures {
		switch s.Type {
		case "PMBR": // which stands before a table
		case "gpt", "dos":
			b.PTType = s.Type
		default:
			b.FSType = s.Type
		}
	}
}

// device is the disk or partition at a path.
func (d domain) device(ctx context.Context, path string) (block, error) {
	all, err := d.blocks(ctx)
	if err != nil {
		return block{}, err
	}
	for _, b := range all {
		for _, one := range append([]block{b}, b.Children...) {
			if one.Path == path && (one.Type == b.Type || one.Type == "part") {
				return one, nil
			}
		}
	}
	return block{}, method.BadParameter(map[string]string{"disk": fmt.Sprintf("'%s' is not a disk of this node", path)})
}

// emptyDevice returns the disk or partition at a path, unless it has data or is in use.
func (d domain) emptyDevice(ctx context.Context, path string) (block, error) {
	b, err := d.device(ctx, path)
	if err != nil {
		return b, err
	}
	return b, b.free(true)
}

// mounted reports whether something on it is mounted.
func (b block) mounted() bool {
	return slices.ContainsFunc(b.MountPoints, func(at string) bool { return at != "" }) || slices.ContainsFunc(b.Children, block.mounted)
}

// used says what is on it, "" if nothing.
func (b block) used() string {
	switch known := map[string]string{"LVM2_member": "LVM", "zfs_member": "ZFS", "EFI System": "EFI", "BIOS boot": "BIOS boot"}; {
	case b.guest != "":
		return b.guest
	case known[b.FSType] != "", known[b.PartTypeName] != "":
		return cmp.Or(known[b.FSType], known[b.PartTypeName])
	case len(b.Children) > 0 && b.Children[0].Type == "part":
		return "partitions"
	case len(b.Children) > 0:
		return "Device Mapper"
	case b.FSType != "":
		return b.FSType
	case b.mounted():
		return "mounted"
	case b.Type == "loop":
		return "file"
	}
	return ""
}

// free refuses what is in use, and what is not empty where it has to be.
func (b block) free(empty bool) error {
	used := b.used()
	switch {
	case b.guest != "":
		return fmt.Errorf("disk/partition '%s' is passed to %s; remove it from that guest first", b.Path, b.guest)
	case b.mounted():
		return fmt.Errorf("disk/partition '%s' is mounted", b.Path)
	case used == "Device Mapper", slices.ContainsFunc(b.Children, func(c block) bool { return len(c.Children) > 0 }), b.Type == "part" && len(b.Children) > 0:
		return fmt.Errorf("disk/partition '%s' has a holder", b.Path)
	case empty && used != "" && used != "file":
		return fmt.Errorf("disk '%s' is already in use (%s)", b.Path, used)
	case host.IsClaimed(b.Path):
		return fmt.Errorf("disk/partition '%s' is in use, for example by a Btrfs mirror or a ZFS pool", b.Path)
	}
	return nil
}

func (d domain) listDisks(ctx context.Context, c *method.Call) (any, error) {
	disks, err := d.blocks(ctx)
	all, osds := []method.Record{}, d.osdParts(ctx, disks)
	for _, b := range disks {
		used := b.used()
		if only := c.Values["type"]; only == "unused" && used != "" || only == "journal_disks" && used != "" && b.PTType != "gpt" && !holdsOnlyJournals(osds[b.Path]) {
			continue
		}
		r := b.record()
		addOSDs(r, b, osds)
		r["health"], r["wearout"] = "UNKNOWN", "N/A"
		if !c.Bool("skipsmart") && b.Type == "disk" {
			if s, err := d.ask(ctx, b.Path); err == nil { // which a virtual disk has no answer to
				s.addTo(r)
			}
		}
		all = append(all, r)
		if !c.Bool("include-partitions") {
			continue
		}
		for _, part := range b.Children {
			if part.Type == "part" {
				r := part.record()
				r["parent"] = b.Path
				addOSDs(r, part, osds)
				all = append(all, r)
			}
		}
	}
	return all, err
}

// record is a disk as answers have it.
func (b block) record() method.Record {
	kind := "ssd"
	switch {
	case b.Type != "disk":
		kind = b.Type
	case b.Tran == "nvme" || b.Tran == "usb":
		kind = b.Tran
	case b.Rota:
		kind = "hdd"
	}
	r := method.Record{"devpath": b.Path, "size": b.Size, "type": kind, "gpt": method.Flag(b.PTType == "gpt"), "mounted": method.Flag(b.mounted()), "osdid": -1, "osdid-list": []int{},
		"model": cmp.Or(b.Model, "unknown"), "serial": cmp.Or(b.Serial, "unknown"), "vendor": cmp.Or(strings.TrimSpace(b.Vendor), "unknown"), "wwn": cmp.Or(b.WWN, "unknown")}
	r.Put("used", b.used())
	r.Put("transport", b.Tran)
	return r
}

// initialize writes a partition table.
func (d domain) initialize(ctx context.Context, r task.Request, log *task.Log) error {
	b, err := d.emptyDevice(ctx, r.Params["disk"])
	if err != nil {
		return err
	}
	script := "label: gpt\n"
	if id := r.Params["uuid"]; id != "" {
		script += "label-id: " + id + "\n"
	}
	return d.told(ctx, log, host.Command{Argv: []string{"sfdisk", b.Path}, Stdin: []byte(script)})
}

// told runs a program. The log gets what it says.
func (d domain) told(ctx context.Context, log *task.Log, c host.Command) error {
	out, err := lvmguard.Wrap(d.Run).Run(ctx, c)
	for line := range strings.Lines(string(out)) {
		log.Printf("%s: %s", filepath.Base(c.Argv[0]), strings.TrimRight(line, "\n"))
	}
	return err
}
