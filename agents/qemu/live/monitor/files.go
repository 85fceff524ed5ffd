package monitor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
)

// A confined QEMU cannot open files that it was not started with. So the files of a blockdev-add
// are opened here and passed as descriptors, which QEMU knows as /dev/fdset/NUMBER. The number
// follows from the inode, so nothing has to be remembered to tell which file a node has. QEMU may
// open that name again at any time, so a set stays as long as a node has it.

const (
	fdsetPrefix = "/dev/fdset/"
	labelPrefix = "pveagent " // of the descriptors that were passed here
)

// dropsNodes are the commands after which a node may be gone.
var dropsNodes = []string{"blockdev-del", "blockdev-reopen", "job-dismiss"}

// identify returns the label and the set of a file's descriptors.
func identify(info os.FileInfo) (label string, set int) {
	stat := info.Sys().(*syscall.Stat_t)
	label = fmt.Sprint(labelPrefix, stat.Dev, " ", stat.Ino)
	if info.Mode()&os.ModeDevice != 0 {
		label = fmt.Sprint(labelPrefix, stat.Rdev)
	}
	sum := fnv.New32a()
	fmt.Fprint(sum, label)
	return label, int(sum.Sum32() >> 1)
}

// PassedName returns the file name that QEMU shows for a file it was passed, "" if there is no such file.
func PassedName(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	_, set := identify(info)
	return fmt.Sprint(fdsetPrefix, set)
}

// besideSocket returns the place of one of the VM's files in the run directory.
func (m *Monitor) besideSocket(ext string) string {
	return strings.TrimSuffix(m.socket, filepath.Ext(m.socket)) + "." + ext
}

// lockSets keeps the VM's other monitor from removing a set that no node has yet.
func (m *Monitor) lockSets(ctx context.Context) (unlock func(), err error) {
	return host.Flock(ctx, m.besideSocket("fdsets"))
}

// A file is one that a protocol node names.
type file struct {
	node             map[string]any
	readOnly, direct bool
}

// filesOf returns the protocol nodes of a node. Children inherit the access mode, as in QEMU.
func filesOf(f file) (all []file) {
	if own, ok := f.node["read-only"].(bool); ok {
		f.readOnly = own
	}
	cache, _ := f.node["cache"].(map[string]any)
	if own, ok := cache["direct"].(bool); ok {
		f.direct = own
	}
	switch f.node["driver"] {
	case "file", "host_device", "host_cdrom", "rbd":
		return []file{f}
	}
	for _, key := range []string{"file", "data-file", "backing", "image"} {
		if child, ok := f.node[key].(map[string]any); ok {
			all = append(all, filesOf(file{child, f.readOnly || key == "backing", f.direct})...)
		}
	}
	return all
}

// addBlockdev runs blockdev-add with the files that it names passed.
func (m *Monitor) addBlockdev(ctx context.Context, args, result any) error {
	text, err := json.Marshal(args)
	if err != nil {
		return err
	}
	var node map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&node); err != nil {
		return err
	}
	files := filesOf(file{node: node})
	if len(files) == 0 {
		return m.run(ctx, "blockdev-add", node, result, nil)
	}
	unlock, err := m.lockSets(ctx)
	if err != nil {
		return err
	}
	var paths []string // QEMU's name, then the path
	for _, f := range files {
		path, _ := f.node["filename"].(string)
		if err = m.pass(ctx, f); err != nil {
			break
		}
		paths = append(paths, fmt.Sprint(f.node["filename"]), path)
	}
	if err == nil {
		err = m.run(ctx, "blockdev-add", node, result, nil)
	}
	unlock()
	if refusal, ok := errors.AsType[*Error](err); ok {
		refusal.Desc = strings.NewReplacer(paths...).Replace(refusal.Desc)
	}
	if err != nil {
		m.removeUnusedSets(ctx)
	}
	return err
}

// pass gives QEMU the file of a node, and puts QEMU's name for it into the node.
func (m *Monitor) pass(ctx context.Context, f file) (err error) {
	if f.node["driver"] == "rbd" {
		private := m.besideSocket(cmdline.PrivateExt)
		if _, e := os.Stat(private); e == nil && f.node["conf"] != nil {
			f.node["conf"], err = storage.CopyCephConfig(fmt.Sprint(f.node["conf"]), fmt.Sprint(f.node["user"]), private)
		}
		return err
	}
	path, flags := fmt.Sprint(f.node["filename"]), 0
	if f.direct {
		flags |= syscall.O_DIRECT
	}
	if f.node["driver"] == "host_cdrom" {
		flags |= syscall.O_NONBLOCK // it may be empty
	}
	// A lock stays on a descriptor that QEMU has left for another one, and would be in its way. So
	// only the states of a chain, which have no locks, can change between reading and writing.
	both := f.node["locking"] == "off"
	if f.readOnly || both {
		f.node["filename"], err = m.addDescriptor(ctx, path, flags|os.O_RDONLY)
	}
	if err == nil && (!f.readOnly || both) {
		f.node["filename"], err = m.addDescriptor(ctx, path, flags|os.O_RDWR)
	}
	return err
}

// addDescriptor opens a file, adds it to its set and returns the name of that.
func (m *Monitor) addDescriptor(ctx context.Context, path string, flags int) (name string, err error) {
	f, err := os.OpenFile(path, flags, 0o600)
	if errors.Is(err, syscall.EINVAL) && flags&syscall.O_DIRECT != 0 {
		err = fmt.Errorf("%w: the file system does not support O_DIRECT", err)
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	label, set := identify(info)
	if other, taken := m.sets(ctx)[set]; taken && other.label != label {
		return "", fmt.Errorf("%s: QEMU already has another file in descriptor set %d: restart the VM", path, set)
	}
	return fmt.Sprint(fdsetPrefix, set), m.run(ctx, "add-fd", map[string]any{"fdset-id": set, "opaque": label + "\t" + path}, nil, f)
}

// A passed file is what its descriptors say of it.
type passed struct{ label, path string }

// sets returns QEMU's sets by number.
func (m *Monitor) sets(ctx context.Context) map[int]passed {
	var sets []struct {
		ID  int `json:"fdset-id"`
		FDs []struct{ Opaque string }
	}
	_ = m.run(ctx, "query-fdsets", nil, &sets, nil) // a storage daemon has none
	files := map[int]passed{}
	for _, set := range sets {
		for _, fd := range set.FDs {
			label, path, _ := strings.Cut(fd.Opaque, "\t")
			files[set.ID] = passed{label, path}
		}
	}
	return files
}

// removeUnusedSets closes the descriptor sets that no block node uses. After an error, the next call retries.
func (m *Monitor) removeUnusedSets(ctx context.Context) {
	sets := m.sets(ctx)
	if len(sets) == 0 {
		return
	}
	unlock, err := m.lockSets(ctx)
	if err != nil {
		return
	}
	defer unlock()
	var nodes []struct{ File string }
	if m.run(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &nodes, nil) != nil {
		return
	}
	for set, f := range sets {
		used := slices.Contains(nodes, struct{ File string }{fmt.Sprint(fdsetPrefix, set)})
		if !used && strings.HasPrefix(f.label, labelPrefix) {
			_ = m.run(ctx, "remove-fd", map[string]any{"fdset-id": set}, nil, nil) // QEMU may have dropped it already
		}
	}
}
