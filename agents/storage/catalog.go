package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/rules/quota"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A Catalog answers for the storages of one node.
type Catalog struct {
	Tree    pvefs.Tree        // the cluster file system
	Node    string            // the local node
	Plugins map[string]Plugin // by type
	Run     Runner            // for copies of volumes
	Locks   string            // directory of the node's own locks; default /var/lock/pve-manager
	Homes   string            // directory that records the mounts of directory storages; with "" none are checked
	Pulls   string            // directory that records how far pulls from this node's own datastores have come; may be ""
	Guest   uint32            // for whom the catalog acts, see CheckOwner; 0 for the operator
	devices bool

	HasMounted func(vmid uint32, path string) (bool, error) // asks the mounts of a container on this node; may be nil
}

// Devices returns the catalog for those who, unlike QEMU, reach no server by themselves: containers and
// the emulator of a TPM. Its volumes are devices of the node wherever their type can make them so.
func (c Catalog) Devices() Catalog {
	c.devices = true
	return c
}

// A Located is a volume with the storage it is on.
type Located struct {
	ID     ID
	Config *Config
	Plugin Plugin
	Volume Volume
	Listed *Info // saves another listing; may be nil

	catalog *Catalog // that found it; may be nil
}

// Configs returns the storages that may be used on this node.
func (c Catalog) Configs() ([]*Config, error) {
	all, _, err := ReadConfigs(c.Tree)
	return slices.DeleteFunc(all, func(s *Config) bool { return !s.Enabled() || !s.OnNode(c.Node) }), err
}

// Find returns a storage that may be used on this node.
func (c Catalog) Find(id string) (*Config, Plugin, error) {
	all, _, err := ReadConfigs(c.Tree)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(all, func(s *Config) bool { return s.ID == id })
	if i < 0 {
		return nil, nil, fmt.Errorf("storage '%s' does not exist", id)
	}
	s := all[i]
	s.Devices = c.devices
	switch p := c.Plugins[s.Type]; {
	case !s.Enabled():
		return nil, nil, fmt.Errorf("storage '%s' is disabled", id)
	case !s.OnNode(c.Node):
		return nil, nil, fmt.Errorf("storage '%s' is not available on node '%s'", id, c.Node)
	case p == nil:
		return nil, nil, fmt.Errorf("storage '%s': type '%s' is not supported", id, s.Type)
	default:
		return s, p, nil
	}
}

// Locate understands a volume ID.
func (c Catalog) Locate(text string) (Located, error) {
	id, err := ParseID(text)
	if err != nil {
		return Located{}, err
	}
	s, p, err := c.Find(id.Storage)
	if err != nil {
		return Located{}, err
	}
	return c.LocateOn(s, p, id.Name)
}

// LocateOn is Locate for the name of a volume on a storage that has been found already.
func (c Catalog) LocateOn(s *Config, p Plugin, name string) (Located, error) {
	id := ID{s.ID, name}
	v, err := p.Parse(id.Name)
	if err != nil && sizeWithUnit.MatchString(id.Name) {
		err = fmt.Errorf("%w: for a new volume, give its size in GiB without a unit, as in %s:8", err, id.Storage)
	}
	return Located{ID: id, Config: s, Plugin: p, Volume: v, catalog: &c}, err
}

// sizeWithUnit matches a size such as 8G in the place of a volume's name.
var sizeWithUnit = lazyregexp.New(`^\d+(\.\d+)?(?i:[KMGT]i?B?)$`)

// Path returns the file or device of a volume ID; an absolute path is its own.
func (c Catalog) Path(text string) (string, error) { return c.SnapshotPath(text, "") }

// MountedPath is Path, and first activates a volume that has no path while it is not mounted.
func (c Catalog) MountedPath(ctx context.Context, text string) (string, error) {
	if path, err := c.Path(text); !errors.Is(err, ErrNotMounted) {
		return path, err
	}
	if err := c.ActivateVolumes(ctx, "", text); err != nil {
		return "", err
	}
	return c.Path(text)
}

// SnapshotPath is Path of a snapshot of a volume, or of the volume itself for "".
func (c Catalog) SnapshotPath(text, snapshot string) (string, error) {
	if filepath.IsAbs(text) {
		return text, nil
	}
	at, err := c.Locate(text)
	if err != nil {
		return "", err
	}
	return at.Plugin.Path(at.Config, at.Volume, snapshot)
}

// Activate makes a storage usable and returns it.
func (c Catalog) Activate(ctx context.Context, id string) (*Config, Plugin, error) {
	s, p, err := c.Find(id)
	if err != nil {
		return nil, nil, err
	}
	return s, p, c.locateStorage(s, p).Activate(ctx)
}

// Alloc creates a volume and returns its ID.
func (c Catalog) Alloc(ctx context.Context, id string, r Request) (made ID, err error) {
	s, p, err := c.Activate(ctx, id)
	if err != nil {
		return ID{}, err
	}
	owner, _, err := view.Of(c.Tree).Locate(r.VMID)
	if err != nil {
		return ID{}, err
	}
	if err := s.Keeps(s.Content().TypeOfNew(owner.Kind, r.Format, r.Name)); err != nil {
		return ID{}, err
	}
	if err := c.checkSizeIsGiven(s, r); err != nil {
		return ID{}, err
	}
	if isGenerated := guest.IsCloudInit(id + ":" + r.Name); !isGenerated { // a start may have to create that
		if err := c.CheckMarker(ctx, s); err != nil {
			return ID{}, err
		}
	}
	r.Chosen, r.Bytes = c.release(s, p, r.Chosen), s.Fit(r.Format, r.Bytes)
	charge := c.chargeWhenChosen(ctx, id, &r, quota.Charge{Size: exactly(r.Bytes)})
	err = c.locked(ctx, s, func(ctx context.Context) error {
		name, err := p.Alloc(ctx, s, r)
		made = ID{id, name}
		return err
	})
	if charge.settle(ctx, made, err); err == nil {
		c.DeactivateAtEnd(ctx, made.String())
		c.locateStorage(s, p).watchSpace(ctx, made.Name, r.Bytes)
		err = c.syncMade(made)
	}
	return made, err
}

// Free removes a volume that no other guest needs.
func (c Catalog) Free(ctx context.Context, text string) error {
	at, err := c.Locate(text)
	if err != nil {
		return err
	}
	if err := c.reach(ctx, at, ""); err != nil {
		return err
	}
	if at.Volume.Content == Backup {
		defer c.NoteChangedBackups(at.Config.ID)
	}
	return c.locked(ctx, at.Config, func(ctx context.Context) error {
		if at.Volume.Content == Images || at.Volume.Content == Rootdir {
			if err := c.guard(ctx, text, Delete); err != nil {
				return err
			}
		}
		if err := c.freeVolume(ctx, at); err != nil {
			return err
		}
		return c.ReleaseFromTrash(ctx, text)
	})
}

func (at Located) free(ctx context.Context) error {
	if err := at.Plugin.Free(ctx, at.Config, at.Volume); err != nil {
		return err
	}
	return at.sync()
}

// ErrNoVolume says that a storage answers and does not have a volume.
var ErrNoVolume = errors.New("does not exist")

// LookUp activates the storage of a guest's volume and returns the volume's size in bytes, which is
// 0 if the storage cannot tell.
func (c Catalog) LookUp(ctx context.Context, text string) (int64, error) {
	at, err := c.Locate(text)
	if err == nil {
		err = at.Activate(ctx)
	}
	if err != nil {
		return 0, err
	}
	bytes, err := c.Size(ctx, text)
	if err == nil {
		return bytes, nil
	}
	if there, err := at.exists(ctx); err != nil || there {
		return 0, err
	}
	return 0, fmt.Errorf("volume '%s' %w", text, ErrNoVolume)
}

// List returns the volumes of a storage: of one content type and one guest, or
// of all. They are sorted by name, whatever its case.
func (c Catalog) List(ctx context.Context, id, content string, vmid uint32) (all []Info, err error) {
	s, p, err := c.Activate(ctx, id)
	if err != nil {
		return nil, err
	}
	wanted := s.Content().General()
	switch {
	case content != "":
		if err := s.Keeps(content); err != nil {
			return nil, err
		}
		wanted = []string{content}
	case len(wanted) == 0 && s.Path() == "":
		wanted = []string{Images} // no guest's: devices for another storage to stand on
	}
	containers := c.containers()
	for _, content := range wanted {
		part, err := c.locateStorage(s, p).list(ctx, Query{Content: content, VMID: vmid, Containers: containers})
		if err != nil {
			return nil, fmt.Errorf("storage '%s': list %s: %w", id, content, err)
		}
		all = append(all, part...)
	}
	slices.SortStableFunc(all, func(a, b Info) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return all, nil
}

// containers tells which guests of the cluster are containers.
func (c Catalog) containers() func(vmid uint32) bool {
	confs, _ := fs.Glob(c.Tree, "nodes/*/lxc/*.conf") // the pattern is well-formed
	guests := map[string]bool{}
	for _, path := range confs {
		guests[strings.TrimSuffix(filepath.Base(path), ".conf")] = true
	}
	return func(vmid uint32) bool { return guests[fmt.Sprint(vmid)] }
}
