package dump

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/tracker"
	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/live/storagedaemon"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A disk is one that is in the archive.
type disk struct {
	fleece.Disk
	volume  string
	storage string // "" for a disk that is given by its path
	format  string
	device  string // its name in the archive
	drive   string // the key under which the VM's QEMU has it, if it does
	shown   string // the node that has it as it is to be
	own     bool   // no QEMU of the VM has it open
	pushed  bool   // QEMU writes it to the agent, and exports nothing
	isRead  bool   // all of it is in the backup

	isUnchanged bool // it is own and equal to its last backup, so nobody opens it
	wasChanged  bool // another program wrote to it while the separate process was reading it

	unread chunkSet      // of a copy into a datastore that has begun; nil before
	stamp  bitmaps.Stamp // of its files before the separate process opened them, for a datastore; "" if they have none

	storesZeros bool  // the guest's zeros are written as data, so they cannot be told from lost data
	shrunkFrom  int64 // its earlier size in bytes, if checkSizes has found it smaller
}

// choose returns the disks that are backed up.
func (w *work) choose(c *guest.Config) (chosen []disk, err error) {
	for _, v := range guest.BackupVolumes(layout.QEMU, c.Main) {
		if !v.Included {
			w.Log.Printf("exclude disk '%s' '%s' (%s)", v.Key, v.Volume.Volume, v.Reason)
			continue
		}
		storageID, _, ok := v.Storage()
		isPath := filepath.IsAbs(v.Volume.Volume)
		if !ok && !isPath {
			return nil, fmt.Errorf("%s: '%s' is neither a volume on a storage nor a path: set backup=0 to exclude it from the backup", v.Key, v.Volume.Volume)
		}
		format, err := w.Catalog.Format(v.Volume.Volume)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Key, err)
		}
		if isPath {
			storageID, format = "", cmp.Or(v.Options["format"], format)
		}
		w.Log.Printf("include disk '%s' '%s' %s", v.Key, v.Volume.Volume, v.Options["size"])
		d := disk{Disk: fleece.Disk{Key: v.Key}, volume: v.Volume.Volume, storage: storageID, format: format, device: cmdline.NodeName(v.Key)}
		d.storesZeros = !schema.IsTrue(v.Options["detect_zeroes"], true)
		if v.Bus == "tpmstate" {
			d.device += "-backup"
		}
		chosen = append(chosen, d)
	}
	if len(chosen) == 0 {
		w.Log.Printf("backup contains no disks")
	}
	return chosen, nil
}

// unseen returns the unread disks that the VM's QEMU does not have open at their moment, and notes under
// which keys it has the others. The state of a TPM is read by the TPM, and a change of the
// configuration may wait for a restart.
func (w *work) unseen(has []guest.Volume) (all []disk) {
	for i := range w.disks {
		d := &w.disks[i]
		for _, v := range has {
			if v.Volume == d.volume && v.Bus != "tpmstate" && d.drive != d.Key {
				d.drive = v.Key
			}
		}
		if d.drive == "" && !d.isRead {
			all = append(all, *d)
		}
	}
	return all
}

// warnOfGone names the disks that the guest still writes to, and that are no longer the VM's.
func (w *work) warnOfGone(c *guest.Config, has []guest.Volume) {
	configured := guest.Volumes(layout.QEMU, c.Main)
	for _, v := range has {
		if !v.IsCDROM() && !slices.ContainsFunc(configured, func(other guest.Volume) bool { return other.Volume == v.Volume }) {
			w.Log.Warnf("%s: the VM runs with '%s', which is not configured any more: it is not in the backup", v.Key, v.Volume)
		}
	}
}

// ownDir has the only socket that the separate process may connect to. A start empties the VM's private directory.
func (w *work) ownDir() string { return w.other.Control + ".d" }

// probePrefix begins the names of the nodes that lock an image for a moment, which fails if another program writes to it.
const probePrefix = "probe-"

// open opens volumes that no QEMU of the VM has open, in a process of their own. That does not keep the VM from starting.
func (w *work) open(ctx context.Context, volumes []disk) error {
	if len(volumes) == 0 {
		return nil
	}
	var args []string
	if err := os.MkdirAll(w.ownDir(), 0o700); err != nil {
		return err
	}
	files := &confine.Files{Connect: []string{w.ownDir()}}
	var opened []*disk
	for _, v := range volumes {
		d := &w.disks[slices.IndexFunc(w.disks, func(d disk) bool { return d.Key == v.Key })]
		b, err := w.activate(ctx, *d)
		if err != nil {
			return err
		}
		if w.stamp(ctx, d, b); d.isUnchanged {
			continue
		}
		opened = append(opened, d)
		shared, e1 := storagedaemon.SharedVolume(cmdline.NodeName(d.Key), b)
		probe, e2 := storagedaemon.Volume(probePrefix+d.Key, b, true)
		if err := errors.Join(e1, e2); err != nil {
			return err
		}
		args = slices.Concat(args, probe, shared)
		files = files.With(b.Files().ReadOnly())
	}
	if len(opened) == 0 {
		return nil
	}
	if err := w.other.Start(ctx, *files, args...); err != nil {
		return err
	}
	refusals, e1 := blockjob.Set{Prefix: probePrefix, Talk: w.other.Talk}.Close(ctx)
	sizes, e2 := blockjob.Sizes(ctx, w.other.Talk)
	if err := errors.Join(append(refusals, e1, e2)...); err != nil {
		return err
	}
	for _, d := range opened {
		d.own, d.shown = true, cmdline.NodeName(d.Key)
		d.Size = sizes[d.shown]
	}
	return nil
}

// activate makes a disk readable.
func (w *work) activate(ctx context.Context, d disk) (storage.Blockdev, error) {
	if d.storage != "" {
		if err := w.Catalog.ActivateVolumes(ctx, "", d.volume); err != nil {
			return storage.Blockdev{}, err
		}
	}
	return w.blockdev(ctx, d)
}

// blockdev returns how QEMU opens an active disk.
func (w *work) blockdev(ctx context.Context, d disk) (storage.Blockdev, error) {
	if d.storage == "" {
		return storage.Inspect(ctx, w.Catalog, d.volume, func(context.Context) (storage.Blockdev, error) {
			return storage.PathBlockdev(d.volume, d.format)
		})
	}
	return w.Catalog.Blockdev(d.volume, "")
}

// sizeTolerance is by how many bytes a storage or an image format may have rounded a size down.
const sizeTolerance = 4096

// checkSizes notices disks that were truncated. An empty one cannot be restored. Any other is still
// backed up, because the rest of it may be all that there is.
func (w *work) checkSizes(c *guest.Config) error {
	known, err := inventory.Load(w.Tree, w.VMID)
	if err != nil {
		return err
	}
	for i, d := range w.disks {
		if d.Size == 0 {
			return fmt.Errorf("%s: '%s' has a size of 0 bytes: restore it, or set backup=0 to exclude it from the backup", d.Key, d.volume)
		}
		v, err := guest.ParseVolume(c.Kind, d.Key, c.Main.Get(d.Key))
		if err != nil || !tracker.IsResizable(v) { // the size= of the others means little
			continue
		}
		listed, _ := schema.ParseSize(v.Options["size"])       // 0 without one
		expected := min(listed, known.Volumes[d.volume].Bytes) // a larger size= may only ask for growth
		if d.Size+sizeTolerance < expected {
			w.disks[i].shrunkFrom = expected
			w.warnOfShrinking(d, expected)
		}
	}
	return nil
}

func (w *work) warnOfShrinking(d disk, from int64) {
	w.how.Suspect(fmt.Sprintf("%s: '%s' has shrunk from %s to %s (if that is intended, run 'qm rescan --vmid %d')",
		d.Key, d.volume, schema.FormatSize(from), schema.FormatSize(d.Size), w.VMID))
}

// archived is the configuration in the archive: what the VM is, and by which name each
// disk is there.
func (w *work) archived(c *guest.Config) (string, error) {
	pciLayout, err := pcilayout.Of(w.Tree, w.VMID, c.Main.Get(pcilayout.Key))
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(guest.BackupText(c))
	b.WriteString(pcilayout.BackupNote(pciLayout))
	for _, d := range w.disks {
		fmt.Fprintf(&b, "#qmdump#map:%s:%s:%s:%s:\n", d.Key, d.device, d.storage, d.format)
	}
	return b.String(), nil
}
