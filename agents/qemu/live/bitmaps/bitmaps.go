// Package bitmaps manages the dirty bitmaps by which replication and backups know what a VM has
// written, and keeps them while the VM is stopped.
//
// The bitmaps of a volume are saved in an empty qcow2 file of their own, so that works for raw
// images too and never changes the volume. They hold only while the volume keeps its stamp.
package bitmaps

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/schema"
)

// Talk runs one QMP command.
type Talk = func(ctx context.Context, command string, args map[string]any, result any) error

// Drives returns the key of each volume that a VM writes to.
func Drives(c cmdline.Config) map[string]string {
	keys := map[string]string{}
	for _, v := range c.Volumes() {
		isWritten := !v.IsCDROM() && v.Bus != "tpmstate" && !c.IsIdle(v.Key) && !schema.IsTrue(v.Options["snapshot"], false)
		if _, _, onStorage := v.Storage(); onStorage && isWritten {
			keys[v.Volume] = v.Key
		}
	}
	return keys
}

// List returns the size and the replication bitmaps of each block node.
func List(ctx context.Context, talk Talk) (map[string]replica.Tracked, error) {
	var nodes []struct {
		Name  string `json:"node-name"`
		Image struct {
			Size int64 `json:"virtual-size"`
		}
		Bitmaps []struct {
			Name      string
			Recording bool
			Count     int64
		} `json:"dirty-bitmaps"`
	}
	err := talk(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &nodes)
	all := map[string]replica.Tracked{}
	for _, n := range nodes {
		t := replica.Tracked{Size: n.Image.Size, Written: map[string]int64{}}
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, replica.StatePrefix) && b.Recording {
				t.Marks, t.Written[b.Name] = append(t.Marks, b.Name), b.Count
			}
		}
		all[n.Name] = t
	}
	return all, err
}

// Granularity returns for how many bytes of a disk its bitmaps have one bit: 4 KiB, or up to a whole
// block if a bitmap would otherwise take more than 8 MiB.
func Granularity(size int64) int64 {
	const maxBits = 8 << 23
	bytes := int64(4 << 10)
	for bytes < replica.BlockSize && size/bytes > maxBits {
		bytes *= 2
	}
	return bytes
}

// Add begins to track the writes to a block node of a size.
func Add(ctx context.Context, talk Talk, node, name string, size int64) error {
	return talk(ctx, "block-dirty-bitmap-add", map[string]any{"node": node, "name": name, "granularity": Granularity(size)}, nil)
}

// A Keeper carries the bitmaps of a VM from one QEMU to the next. If anything fails, they are lost,
// and the next replication run or backup reads the whole volumes. The zero Keeper keeps nothing.
type Keeper struct {
	Dir     string // the node's directory for replication
	Path    func(volume string) (string, error)
	Backups BackupStore

	vmid  uint32
	store replica.Store
}

// For returns the keeper for one VM, which the other methods need.
func (k Keeper) For(vmid uint32) Keeper {
	k.vmid, k.store = vmid, replica.StoreOf(k.Dir, vmid)
	return k
}

// How long the end of a VM waits.
const (
	answerWait = 5 * time.Second  // for the first answer of a QEMU that may hang
	saveWait   = 10 * time.Second // for the bitmaps to be saved
)

// fileNode is the block node of a bitmap file.
const fileNode = "saved-bitmaps"

// MayHaveBitmaps reports whether Save has anything to do for the running VM.
func (k Keeper) MayHaveBitmaps() bool { return k.isReplicated() || k.Backups.isTracked(k.vmid) }

// isReplicated reports whether a replication job has run for the VM on this node.
func (k Keeper) isReplicated() bool {
	_, err := os.Stat(string(k.store))
	return k.Dir != "" && err == nil
}

// withFile runs do while QEMU has the bitmap file of a volume open.
func (k Keeper) withFile(ctx context.Context, talk Talk, volume string, readOnly bool, do func() error) error {
	err := talk(ctx, "blockdev-add", map[string]any{"driver": "qcow2", "node-name": fileNode, "read-only": readOnly,
		"file": map[string]any{"driver": "file", "filename": k.store.Bitmaps(volume), "locking": "off"}}, nil)
	if err != nil {
		return err
	}
	return errors.Join(do(), talk(ctx, "blockdev-del", map[string]any{"node-name": fileNode}, nil))
}

// copyActions are the actions of a transaction that gives a node a bitmap of another.
func copyActions(from, to, name string, granularity int64, isPersistent bool) []map[string]any {
	return []map[string]any{
		{"type": "block-dirty-bitmap-add", "data": map[string]any{"node": to, "name": name, "granularity": granularity, "persistent": isPersistent}},
		{"type": "block-dirty-bitmap-merge", "data": map[string]any{"node": to, "target": name, "bitmaps": []any{map[string]any{"node": from, "name": name}}}},
	}
}

// copyBitmap gives a node a replication bitmap of another. Either all of it happens or nothing.
func copyBitmap(ctx context.Context, talk Talk, from, to, name string, size int64) error {
	return talk(ctx, "transaction", map[string]any{"actions": copyActions(from, to, name, Granularity(size), to == fileNode)}, nil)
}

// Save pauses a VM that is about to end, and takes its bitmaps. They become valid when
// seal is called after QEMU has exited.
func (k Keeper) Save(ctx context.Context, talk Talk, c cmdline.Config) (seal func()) {
	if !k.MayHaveBitmaps() {
		return func() {}
	}
	saving, cancel := context.WithTimeout(ctx, saveWait)
	defer cancel()
	if !pause(saving, talk) {
		return func() {}
	}
	sealReplication := k.saveReplication(saving, talk, c)
	closing := k.Backups.take(saving, talk, k.vmid, c)
	return func() {
		sealReplication()
		k.Backups.seal(ctx, closing)
	}
}

// pause stops the guest and flushes its disks. It reports whether the disks are complete, and still this QEMU's.
func pause(ctx context.Context, talk Talk) bool {
	asking, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	var vm struct{ Status string }
	if talk(asking, "query-status", nil, &vm) != nil || talk(ctx, "stop", nil, nil) != nil || talk(ctx, "query-status", nil, &vm) != nil {
		return false
	}
	return slices.Contains([]string{"paused", "shutdown", "prelaunch"}, vm.Status)
}

// saveReplication is Save for the replication bitmaps of a paused VM.
func (k Keeper) saveReplication(ctx context.Context, talk Talk, c cmdline.Config) (seal func()) {
	saved := map[string][]string{}
	seal = func() {
		for volume, names := range saved {
			if path, err := k.Path(volume); err == nil && syncFile(path) == nil && syncFile(k.store.Bitmaps(volume)) == nil {
				_ = k.store.SaveMarks(volume, replica.Marks{Stamp: replica.StampOf(path), Dirty: names})
			}
		}
	}
	if !k.isReplicated() {
		return seal
	}
	nodes, _ := List(ctx, talk) // then there are none
	for volume, key := range Drives(c) {
		node := cmdline.NodeName(key)
		t := nodes[node]
		if len(t.Marks) == 0 || k.store.SaveMarks(volume, replica.Marks{}) != nil || CreateEmpty(k.store.Bitmaps(volume), t.Size) != nil {
			continue
		}
		err := k.withFile(ctx, talk, volume, false, func() (err error) {
			for _, name := range t.Marks {
				err = errors.Join(err, copyBitmap(ctx, talk, node, fileNode, name, t.Size))
			}
			return err
		})
		if err == nil {
			saved[volume] = t.Marks
		}
	}
	return seal
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Take returns the valid marks of a VM that is about to start, by volume, and invalidates them.
func (k Keeper) Take(c cmdline.Config) map[string]replica.Marks {
	if !k.isReplicated() {
		return nil
	}
	all := map[string]replica.Marks{}
	for volume, key := range Drives(c) {
		if path, err := k.Path(volume); err == nil && key != "efidisk0" { // which the start itself may write to
			all[volume] = k.store.Marks(volume, replica.StampOf(path))
		}
		_ = k.store.SaveMarks(volume, replica.Marks{}) // the guest's first write invalidates them too
	}
	return all
}

// Restore gives a QEMU whose guest has not run yet the bitmaps that Take has returned, and those of its backups.
func (k Keeper) Restore(ctx context.Context, talk Talk, c cmdline.Config, all map[string]replica.Marks) error {
	return errors.Join(k.restoreReplication(ctx, talk, c, all), k.Backups.restore(ctx, talk, k.vmid, c))
}

func (k Keeper) restoreReplication(ctx context.Context, talk Talk, c cmdline.Config, all map[string]replica.Marks) error {
	if len(all) == 0 {
		return nil
	}
	nodes, err := List(ctx, talk)
	for volume, marks := range all {
		node := cmdline.NodeName(Drives(c)[volume])
		for _, name := range marks.Clean {
			err = errors.Join(err, Add(ctx, talk, node, name, nodes[node].Size))
		}
		if len(marks.Dirty) == 0 {
			continue
		}
		err = errors.Join(err, k.withFile(ctx, talk, volume, true, func() (err error) {
			for _, name := range marks.Dirty {
				err = errors.Join(err, copyBitmap(ctx, talk, fileNode, node, name, nodes[node].Size))
			}
			return err
		}))
	}
	return err
}
