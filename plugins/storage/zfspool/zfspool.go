// Package zfspool implements the storage type "zfspool", whose volumes are datasets of a local ZFS
// pool: zvols for VMs and file systems for containers.
//
// Linked clones use the snapshot __base__ of a base volume. It creates no pools, and destroys only
// datasets that are named as guest volumes.
//
// The path of a container's volume is never computed: it is where the kernel has the dataset mounted.
package zfspool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/space"
	"etcpve/agents/storage/zpoolstatus"
	"etcpve/cfs/layout/mounttable"
	"etcpve/plugins/storage/block"
)

// Plugin is the type.
type Plugin struct {
	run    storage.Runner
	mounts func() (mounttable.Table, error)
}

// New returns the type.
func New(run storage.Runner) Plugin {
	return Plugin{run, func() (mounttable.Table, error) { return mounttable.Read(mounttable.Own) }}
}

var _ interface {
	storage.Plugin
	storage.Snapshotter
	storage.RollbackChecker
	storage.Cloner
	storage.Resizer
	storage.Sizer
	storage.RoomReporter
	storage.ThinPool
	storage.Exporter
	storage.Renamer
	storage.VolumeActivator
	storage.Completer
	storage.DamageFinder
	storage.Nester
	storage.Featured
} = Plugin{}

// baseSnapshot is the state of a base that clones stand on.
const baseSnapshot = "__base__"

// Parse understands a volume name.
func (Plugin) Parse(name string) (storage.Volume, error) {
	return storage.BlockForm{Type: "zfs", Names: "vm|base|subvol|basevol", Bases: "base|basevol"}.Parse(name)
}

// Features says what can be done with volumes.
func (Plugin) Features(*storage.Config) storage.Features {
	return storage.Features{
		"snapshot": {"current", "snap"}, "clone": {"base"}, "template": {"current"}, "copy": {"base", "current"},
		"sparseinit": {"base", "current"}, "rename": {"current"}, "replicate": {"base", "current"},
	}
}

// Formats returns the formats of new volumes.
func (Plugin) Formats(*storage.Config) []string { return []string{"raw", "subvol"} }

// set is the data set of a volume.
func set(c *storage.Config, file string) string { return c.Value("pool") + "/" + file }

func zvolDevice(dataset string) string { return "/dev/zvol/" + dataset }

// Path returns the device of a volume, or the directory at which a container's is mounted.
func (p Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if v.Format == storage.Subvol {
		dir, err := p.directory(set(c, v.File))
		if err == nil && snapshot != "" {
			dir += "/.zfs/snapshot/" + snapshot
		}
		return dir, err
	}
	path := zvolDevice(set(c, v.File))
	if snapshot != "" {
		path += "@" + snapshot
	}
	return path, nil
}

func (p Plugin) do(ctx context.Context, argv ...string) error {
	_, err := p.run.Run(ctx, host.Command{Argv: argv})
	return err
}

// ask returns the lines that a command prints, cut at tabs.
func (p Plugin) ask(ctx context.Context, argv ...string) (rows [][]string, err error) {
	out, err := p.run.Run(ctx, host.Command{Argv: argv})
	for line := range strings.Lines(string(out)) {
		rows = append(rows, strings.Split(strings.TrimRight(line, "\n"), "\t"))
	}
	return rows, err
}

// property returns one property of a dataset.
func (p Plugin) property(ctx context.Context, dataset, name string) (string, error) {
	rows, err := p.ask(ctx, "zfs", "get", "-Hp", "-o", "value", name, dataset)
	if err != nil {
		return "", err
	}
	if len(rows) != 1 {
		return "", fmt.Errorf("cannot understand this output of 'zfs get': %q", rows)
	}
	return rows[0][0], nil
}

// pool is the pool that a data set is in.
func pool(c *storage.Config) string {
	name, _, _ := strings.Cut(c.Value("pool"), "/")
	return name
}

// Activate imports the pool if it is not there yet, and mounts what is in it.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	if p.do(ctx, "zpool", "list", "-H", "-o", "name", pool(c)) == nil {
		return p.requireKey(ctx, c.Value("pool"))
	}
	if err := p.do(ctx, "zpool", "import", "-d", "/dev/disk/by-id/", "-o", "cachefile=none", pool(c)); err != nil {
		return fmt.Errorf("could not activate storage '%s': %w", c.ID, err)
	}
	err := p.do(ctx, "zfs", "mount", "-a")
	return cmp.Or(p.requireKey(ctx, c.Value("pool")), err)
}

// Damage describes the permanent data errors of the storage's pool.
func (p Plugin) Damage(ctx context.Context, c *storage.Config) (string, error) {
	pools, err := zpoolstatus.Read(ctx, p.run.Run, pool(c))
	if len(pools) == 0 || !pools[0].HasDataErrors {
		return "", err
	}
	return fmt.Sprintf("ZFS pool '%s' %s", pool(c), pools[0].DataErrors()), nil
}

// Complete records where the storage's dataset is mounted, which Proxmox VE needs in its storage.cfg.
func (p Plugin) Complete(ctx context.Context, c *storage.Config) map[string]string {
	if c.Value("mountpoint") != "" {
		return nil
	}
	rows, err := p.ask(ctx, "zfs", "get", "-Hp", "-o", "value", "mountpoint", c.Value("pool"))
	if err != nil || len(rows) != 1 || !strings.HasPrefix(rows[0][0], "/") {
		return nil // it is mounted nowhere, or by others
	}
	return map[string]string{"mountpoint": rows[0][0]}
}

// Deactivate leaves the pool imported: others may use it.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// Status is Usage for a storage that has its encryption key, if it needs one.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	if err := p.requireKey(ctx, c.Value("pool")); err != nil {
		return storage.Status{}, err
	}
	return p.Usage(ctx, c)
}

// Usage asks for the dataset that holds the volumes.
func (p Plugin) Usage(ctx context.Context, c *storage.Config) (s storage.Status, err error) {
	rows, err := p.ask(ctx, "zfs", "get", "-Hp", "-o", "value", "available,used", c.Value("pool"))
	if err != nil {
		return s, err
	}
	if len(rows) != 2 {
		return s, fmt.Errorf("cannot understand this output of 'zfs get': %q", rows)
	}
	s.Available, s.Used = number(rows[0][0]), number(rows[1][0])
	s.Total = s.Available + s.Used
	return s, nil
}

// Room leaves the reserve free, and says that a zvol reserves its size, unless the storage is sparse.
func (p Plugin) Room(ctx context.Context, c *storage.Config) (space.Room, error) {
	s, err := p.Usage(ctx, c)
	room := space.Usage{Size: s.Total, Free: s.Available, Compresses: true}.Room()
	room.FillsDisks = !c.Bool("sparse")
	return room, err
}

// number reads what ZFS prints, "-" and "none" where something does not apply.
func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// all returns the volumes of guests.
func (p Plugin) all(ctx context.Context, c *storage.Config) (infos []storage.Info, err error) {
	rows, err := p.ask(ctx, "zfs", "list", "-Hp", "-d", "1", "-t", "volume,filesystem", "-o", "name,volsize,refquota,used,origin,creation", c.Value("pool"))
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		file, below := strings.CutPrefix(row[0], c.Value("pool")+"/")
		v, err := p.Parse(file)
		if !below || err != nil || v.Base != "" || len(row) != 6 {
			continue
		}
		size := row[1]
		if v.Format == "subvol" {
			size = row[2]
		}
		i := storage.Info{Name: file, Format: v.Format, VMID: v.VMID, Size: number(size), Used: number(row[3]), Created: number(row[5])}
		if base, ok := p.baseOf(c, row[4]); ok {
			i.Name, i.Parent = base+"/"+file, base+"@"+baseSnapshot
		}
		infos = append(infos, i)
	}
	return infos, nil
}

// baseOf returns the base that a volume with an origin stands on.
func (p Plugin) baseOf(c *storage.Config, origin string) (string, bool) {
	file, snapshot, _ := strings.Cut(strings.TrimPrefix(origin, c.Value("pool")+"/"), "@")
	v, err := p.Parse(file)
	return file, err == nil && v.IsBase && snapshot == baseSnapshot
}

// List returns the volumes of guests.
func (p Plugin) List(ctx context.Context, c *storage.Config, q storage.Query) ([]storage.Info, error) {
	infos, err := p.all(ctx, c)
	return block.Infos(q, infos), err
}

// blocks rounds a size up to whole MiB: no block size of ZFS is larger than what
// that is a multiple of.
func blocks(bytes int64) string { return strconv.FormatInt((bytes+1<<20-1)>>20<<10, 10) + "k" }

// Alloc creates a volume.
func (p Plugin) Alloc(ctx context.Context, c *storage.Config, r storage.Request) (string, error) {
	prefix := "vm"
	switch r.Format {
	case "subvol":
		prefix = "subvol"
	case "", "raw":
	default:
		return "", fmt.Errorf("unsupported format '%s'", r.Format)
	}
	name, err := p.vacant(ctx, c, r, prefix)
	if err != nil {
		return "", err
	}
	if v, err := p.Parse(name); err != nil || (v.Format == "subvol") != (prefix == "subvol") {
		return "", fmt.Errorf("illegal name '%s' for format '%s'", name, r.Format)
	}
	argv := []string{"zfs", "create"}
	if prefix == "subvol" {
		argv = append(argv, containerProperties(r.Bytes)...)
	} else {
		if c.Bool("sparse") {
			argv = append(argv, "-s")
		}
		if size := c.Value("blocksize"); size != "" {
			argv = append(argv, "-b", size)
		}
		argv = append(argv, "-V", blocks(r.Bytes))
	}
	if err := r.Choose(name); err != nil {
		return "", err
	}
	return name, p.create(ctx, c, argv, set(c, name), prefix == "vm")
}

// create runs a command that creates a dataset. It waits for the device of a zvol, because a
// program that opened its path too early would create a plain file there.
func (p Plugin) create(ctx context.Context, c *storage.Config, argv []string, dataset string, isZvol bool) error {
	if !isZvol {
		if err := p.mountParents(ctx, c, ""); err != nil {
			return err
		}
	}
	err := p.do(ctx, append(argv, dataset)...)
	if err == nil && isZvol {
		_ = p.awaitDevice(ctx, zvolDevice(dataset)) // the volume exists either way, and its activation reports a missing device
	}
	return err
}

// containerProperties are the options that a container's dataset needs. A size of 0 is no limit.
func containerProperties(bytes int64) []string {
	return []string{"-o", "acltype=posixacl", "-o", "xattr=sa", "-o", "refquota=" + quota(bytes)}
}

func quota(bytes int64) string {
	if bytes == 0 {
		return "none"
	}
	return strconv.FormatInt(block.KiB(bytes), 10) + "k"
}

func (p Plugin) vacant(ctx context.Context, c *storage.Config, r storage.Request, prefix string) (string, error) {
	infos, err := p.all(ctx, c)
	if err != nil {
		return "", err
	}
	var taken []string
	for _, i := range infos {
		taken = append(taken, i.Name[strings.LastIndexByte(i.Name, '/')+1:])
	}
	return block.Name(p, r, prefix, taken)
}

// Free removes a volume with its snapshots.
func (p Plugin) Free(ctx context.Context, c *storage.Config, v storage.Volume) error {
	infos, err := p.all(ctx, c)
	if err != nil {
		return err
	}
	for _, i := range infos {
		if strings.HasPrefix(i.Name, v.File+"/") {
			return fmt.Errorf("base volume '%s' is still in use by linked clone '%s'", v.File, i.Name)
		}
	}
	if err := p.CheckNotNested(ctx, c, v); err != nil {
		return err
	}
	return p.destroy(ctx, "-r", set(c, v.File))
}

// CheckNotNested refuses a container's volume with child datasets, which no snapshot or copy of it includes.
func (p Plugin) CheckNotNested(ctx context.Context, c *storage.Config, v storage.Volume) error {
	if v.Format != storage.Subvol {
		return nil
	}
	rows, err := p.ask(ctx, "zfs", "list", "-H", "-d", "1", "-t", "volume,filesystem", "-o", "name", set(c, v.File))
	for _, row := range rows {
		if strings.HasPrefix(row[0], set(c, v.File)+"/") {
			return fmt.Errorf("the child dataset '%s' is not a part of volume '%s'; move it out with 'zfs rename', or destroy it", row[0], v.Name)
		}
	}
	return err
}

// limit is the property that says how large a volume is.
func limit(v storage.Volume) string {
	if v.Format == "subvol" {
		return "refquota"
	}
	return "volsize"
}

// Size returns the size of a volume in bytes, 0 for a directory without limit.
func (p Plugin) Size(ctx context.Context, c *storage.Config, v storage.Volume) (int64, error) {
	size, err := p.property(ctx, set(c, v.File), limit(v))
	return number(size), err
}

// Resize grows a volume.
func (p Plugin) Resize(ctx context.Context, c *storage.Config, v storage.Volume, bytes int64) error {
	size, err := p.Size(ctx, c, v)
	if err == nil {
		err = v.Grows(size, bytes)
	}
	if err != nil {
		return err
	}
	value := blocks(bytes)
	if v.Format == "subvol" {
		value = quota(bytes)
	}
	return p.do(ctx, "zfs", "set", limit(v)+"="+value, set(c, v.File))
}

// Rename gives a volume to a guest.
func (p Plugin) Rename(ctx context.Context, c *storage.Config, v storage.Volume, r storage.Request) (string, error) {
	prefix, _, _ := strings.Cut(v.File, "-")
	file, err := p.vacant(ctx, c, r, prefix)
	if err != nil {
		return "", err
	}
	name := file
	if v.Base != "" {
		name = v.Base + "/" + file
	}
	if err := r.Choose(name); err != nil {
		return "", err
	}
	return name, p.rename(ctx, set(c, v.File), set(c, file))
}

// ActivateVolume mounts a directory, and waits for a device.
func (p Plugin) ActivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	if v.Format != "subvol" {
		path, err := p.Path(c, v, snapshot)
		if err != nil {
			return err
		}
		if snapshot != "" { // states have devices only where that is asked for
			if err := p.do(ctx, "zfs", "set", "snapdev=visible", set(c, v.File)); err != nil {
				return err
			}
		}
		if err := p.awaitDevice(ctx, path); err != nil {
			return cmp.Or(p.requireKey(ctx, set(c, v.File)), err)
		}
		return nil
	}
	if err := p.mount(ctx, c, set(c, v.File)); err != nil {
		return err
	}
	if snapshot == "" {
		return nil
	}
	return p.mountSnapshot(ctx, c, v, snapshot)
}

// awaitDevice waits until udev has linked the device of a zvol.
func (p Plugin) awaitDevice(ctx context.Context, path string) error {
	return p.do(ctx, "udevadm", "wait", "--timeout=10", path)
}

// DeactivateVolume leaves a volume where it is: it is the node's own. Its states lose
// their devices, so that nothing of the node looks into them.
func (p Plugin) DeactivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	if v.Format == "subvol" || snapshot == "" {
		return nil
	}
	return p.do(ctx, "zfs", "inherit", "snapdev", set(c, v.File))
}

// Streams returns the formats for a volume. ZFS's own carries states only; what
// is no state yet becomes one for the time of the transfer.
func (Plugin) Streams(_ *storage.Config, v storage.Volume, s storage.Stream) []string {
	if v.Content != storage.Images {
		return nil
	}
	return append([]string{"zfs"}, block.Streams(v, s)...)
}

// travel is the name of a state that is made for a transfer.
const travel = "__migration__"

// Export writes a volume as a stream.
func (p Plugin) Export(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, to io.Writer) error {
	if !slices.Contains(p.Streams(c, v, s), s.Format) {
		return fmt.Errorf("format %s is not available for '%s'", s.Format, v.Name)
	}
	if s.Format == "raw+size" {
		bytes, err := p.Size(ctx, c, v)
		if err != nil {
			return err
		}
		path, err := p.Path(c, v, s.Snapshot)
		if err != nil {
			return err
		}
		if s.Snapshot == "" {
			return block.Export(ctx, p.run, path, bytes, to)
		}
		if err := p.ActivateVolume(ctx, c, v, s.Snapshot); err != nil {
			return err
		}
		err = block.Export(ctx, p.run, path, bytes, to)
		return errors.Join(err, p.DeactivateVolume(context.WithoutCancel(ctx), c, v, s.Snapshot))
	}
	state := cmp.Or(s.Snapshot, travel)
	if s.Snapshot == "" {
		if err := p.Snapshot(ctx, c, v, travel); err != nil {
			return err
		}
	}
	argv := []string{"zfs", "send", "-Rpv"}
	if !s.Snapshots && s.Base == "" {
		argv = []string{"zfs", "send", "-pv"}
	}
	if s.Base != "" {
		flag := "-i"
		if s.Snapshots {
			flag = "-I"
		}
		argv = append(argv, flag, s.Base)
	}
	_, err := p.run.Run(ctx, host.Command{Argv: append(argv, "--", set(c, v.File)+"@"+state), Output: to})
	if s.Snapshot == "" {
		err = errors.Join(err, p.DeleteSnapshot(context.WithoutCancel(ctx), c, v, travel))
	}
	return err
}

// Import creates a volume from a stream, or continues one.
func (p Plugin) Import(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, from io.Reader) error {
	if !slices.Contains(p.Streams(c, v, s), s.Format) || v.Base != "" {
		return fmt.Errorf("cannot import format %s into volume '%s'", s.Format, v.Name)
	}
	if s.Format == "raw+size" {
		return block.Import(ctx, p.run, p, c, v, true, from)
	}
	infos, err := p.all(ctx, c)
	if err != nil {
		return err
	}
	exists := slices.ContainsFunc(infos, func(i storage.Info) bool { return i.Name == v.File })
	var options []string
	switch {
	case exists && s.Base == "":
		return fmt.Errorf("volume '%s' already exists", v.Name)
	case exists:
		if err := p.Rollback(ctx, c, v, s.Base); err != nil {
			return err
		}
	case s.Base != "":
		return fmt.Errorf("volume '%s' does not exist: its snapshot '%s' is missing", v.Name, s.Base)
	default:
		if options, err = p.inheritEncryption(ctx, c); err != nil {
			return err
		}
	}
	if v.Format == storage.Subvol {
		if err := p.mountParents(ctx, c, ""); err != nil {
			return err
		}
	}
	argv := slices.Concat([]string{"zfs", "recv", "-F"}, options, []string{"--", set(c, v.File)})
	if _, err := p.run.Run(ctx, host.Command{Argv: argv, Input: from}); err != nil {
		if !exists {
			err = errors.Join(err, p.destroy(context.WithoutCancel(ctx), "-r", set(c, v.File)))
		}
		return err
	}
	if s.Snapshot == "" {
		return p.DeleteSnapshot(ctx, c, v, travel)
	}
	return nil
}
