package verbs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/identity"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/history"
	"etcpve/agents/storage"
	config "etcpve/cfs/format/guest"
)

// FromFile is the parameter of a change that completes lines of the guest's own file, such as
// "scsi1: local:8" or a NIC without an address. Saving such a line again means the volume or the
// address that the key already had.
const FromFile = "from-file"

// Limits of the search for what a key had.
const (
	maxEarlierVersions = 200
	rewriteSeconds     = 10 // git and rsync delete a file and write it again within this time
)

// stillAsked refuses to complete lines that somebody has changed or removed in the meantime.
func (j Work) stillAsked(c *config.Config) error {
	if !j.Truth(FromFile) {
		return nil
	}
	for key, value := range j.Params {
		if config.Keys(j.Kind)[key] != nil && c.Main.Get(key) != value && c.Pending.Get(key) != value {
			return job.ErrModified
		}
	}
	return nil
}

// bindEarlier puts the volumes and addresses that its keys had before into set. It returns the
// sizes in bytes, by key, that disks have to grow to.
func (j Work) bindEarlier(ctx context.Context, c *config.Config, set *config.Section) (grow map[string]int64, err error) {
	if !j.Truth(FromFile) {
		return nil, nil
	}
	earlier, err := j.earlierValues(set.Keys())
	if err != nil {
		return nil, err
	}
	grow = map[string]int64{}
	for _, key := range slices.Sorted(maps.Keys(earlier)) {
		if config.IsVolume(j.Kind, key) {
			err = j.bindVolume(ctx, c, set, key, earlier[key], grow)
		} else {
			err = j.bindAddress(ctx, set, key, earlier[key])
		}
		if err != nil {
			return nil, err
		}
	}
	return grow, nil
}

// earlierValues returns the last complete value of each key, unless the key was absent since.
func (j Work) earlierValues(keys []string) (map[string]string, error) {
	versions, err := history.Log(j.Tree, j.Path(j.VMID))
	if err != nil {
		return nil, err
	}
	versions = versions[max(0, len(versions)-maxEarlierVersions):]
	found := map[string]string{}
	for i := len(versions) - 1; i >= 0 && len(keys) > 0; i-- {
		if versions[i].Removed {
			if i == len(versions)-1 || versions[i+1].Time-versions[i].Time > rewriteSeconds {
				break
			}
			continue
		}
		text, err := history.Content(j.Tree, versions[i])
		if err != nil {
			return found, job.Gone(err) // the history does not reach that far
		}
		c, _ := config.Parse(j.Kind, j.VMID, text)
		wishes := job.Wishes(j.Kind, c.Main)
		keys = slices.DeleteFunc(keys, func(key string) bool {
			value, had := c.Main.Lookup(key)
			if wishes[key] != "" || had && !config.IsVolume(j.Kind, key) && identity.Nameless(j.Kind, key, value) {
				return false
			}
			if had {
				found[key] = value
			}
			return true
		})
	}
	return found, nil
}

// bindVolume keeps the earlier volume of a key if it is the guest's own, is on the storage that
// is asked for, and is not in use under another key.
func (j Work) bindVolume(ctx context.Context, c *config.Config, set *config.Section, key, earlier string, grow map[string]int64) error {
	wish, err := job.ParseWish(j.Kind, key, set.Get(key))
	if err != nil {
		return err
	}
	old, err := config.ParseVolume(j.Kind, key, earlier)
	wanted, size, _ := strings.Cut(wish.Volume.Volume, ":")
	if id, _, _ := old.Storage(); err != nil || id != wanted || wish.From != "" || old.IsCloudInit() != (size == "cloudinit") {
		return nil
	}
	at, err := j.Catalog.Locate(old.Volume)
	if err != nil || at.Volume.VMID != j.VMID {
		return err
	}
	inUse := func(v config.Volume) bool { return v.Volume == old.Volume }
	if slices.ContainsFunc(config.Volumes(j.Kind, c.Main), inUse) || slices.ContainsFunc(config.Volumes(j.Kind, set), inUse) {
		return nil
	}
	// A storage that does not answer is an error: a new, empty disk must not take the place of this one.
	listed, err := j.Catalog.List(ctx, wanted, job.Content(j.Kind), j.VMID)
	i := slices.IndexFunc(listed, func(info storage.Info) bool { return wanted+":"+info.Name == old.Volume })
	if err != nil || i < 0 {
		return err
	}
	wish.Volume.Volume = old.Volume
	delete(wish.Options, "format")
	if old.IsCloudInit() {
		wish.Options["media"] = "cdrom"
	}
	for _, option := range []string{"efitype", "ms-cert", "pre-enrolled-keys", "version"} { // they describe the content
		if value, had := old.Options[option]; had {
			wish.Options[option] = value
		}
	}
	set.Set(key, wish.String())
	gib, _ := strconv.ParseFloat(size, 64) // 0 for cloud-init
	if bytes := int64(gib*(1<<20)) << 10; bytes > listed[i].Size && listed[i].Size > 0 && old.Bus != "efidisk" && old.Bus != "tpmstate" {
		grow[key] = bytes
	}
	return nil
}

// bindAddress keeps the earlier MAC address of a NIC, unless it was copied from another guest.
func (j Work) bindAddress(ctx context.Context, set *config.Section, key, earlier string) error {
	old, err1 := config.ParseNet(j.Kind, key, earlier)
	nic, err2 := config.ParseNet(j.Kind, key, set.Get(key))
	if err := cmp.Or(err1, err2); err != nil {
		return nil // it gets a new one, or is refused
	}
	paths, err := j.Configurations(ctx)
	if err != nil {
		return err
	}
	for _, path := range paths {
		text, err := j.Read(ctx, path)
		if err = job.Gone(err); err != nil || strings.Contains(strings.ToUpper(string(text)), strings.ToUpper(old.MAC)) && path != j.Path(j.VMID) {
			return err
		}
	}
	for _, option := range []string{"macaddr", "hwaddr"} {
		if old.Options[option] != "" {
			nic.Options[option] = old.Options[option]
		}
	}
	set.Set(key, nic.String())
	return nil
}

// growTo grows disks to their sizes in bytes, by key.
func (j Work) growTo(ctx context.Context, sizes map[string]int64) (err error) {
	for _, key := range slices.Sorted(maps.Keys(sizes)) {
		resize := j
		resize.Params = map[string]string{"disk": key, "size": strconv.FormatInt(sizes[key], 10)}
		err = errors.Join(err, resize.Resize(ctx))
	}
	return err
}
