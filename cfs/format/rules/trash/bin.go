package trash

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Writer changes the tree that a Bin reads. Paths are relative to its root.
type Writer interface {
	// Edit saves what change returns, over the content that it was given: it calls change again
	// if somebody else has saved meanwhile. A missing file is nil. Equal content is not saved.
	Edit(path string, change func(old []byte) ([]byte, error)) error
	// MakeDir makes a directory unless it exists.
	MakeDir(path string) error
	// Remove removes a file or an empty directory. It is no error if there is none.
	Remove(path string) error
}

// A Bin is the trash of one tree. Reading needs only the view.
type Bin struct {
	View  *view.View
	Files Writer

	// History returns the contents of up to count of a file's last versions. It may be nil.
	History func(path string, count int) [][]byte
	// Warn is told what could not be restored. It may be nil.
	Warn func(text string)
	// Members returns the nodes of the cluster. If it is nil, View has them.
	Members func() (members.Members, error)
	// Batched says that all changes become one commit, so the history gets only the last version of each file.
	Batched bool
	// Committed is the tree below a transaction's View, for searches that the transaction must not depend on. It may be nil.
	Committed *view.View
}

// VMIDs returns those that have something in the trash.
func (b Bin) VMIDs() (all []uint32, err error) {
	names, err := b.View.List(layout.TrashDir)
	for _, name := range names {
		if vmid, ok := layout.ParseVMID(name); ok {
			all = append(all, vmid)
		}
	}
	slices.Sort(all)
	return all, err
}

// Entries returns those of a VMID, oldest first. An entry that cannot be read is an error.
func (b Bin) Entries(vmid uint32) (all []Entry, err error) {
	files, err := b.View.List(DirOf(vmid))
	for _, file := range files {
		name, isInfo := strings.CutSuffix(file, InfoEnding)
		if !isInfo {
			continue
		}
		e, failure := b.read(vmid, name)
		if failure == nil {
			all = append(all, e)
		} else if !errors.Is(failure, fs.ErrNotExist) {
			err = errors.Join(err, failure)
		}
	}
	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// allEntries yields the entries of all VMIDs, the newest of each first. It skips what it cannot read,
// because another guest's damaged entry must not prevent a save.
func (b Bin) allEntries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		vmids, _ := b.VMIDs()
		for _, vmid := range vmids {
			entries, _ := b.Entries(vmid)
			for _, e := range slices.Backward(entries) {
				if !yield(e) {
					return
				}
			}
		}
	}
}

func (b Bin) read(vmid uint32, name string) (Entry, error) {
	text, err := b.View.Read(DirOf(vmid) + "/" + name + InfoEnding)
	if err != nil {
		return Entry{}, err
	}
	return parseEntry(vmid, name, string(text))
}

// Holding returns the entries that list a volume. A volume of a storage that is not shared is
// another one on each node: node names it, and is "" for a shared storage.
func (b Bin) Holding(volume, node string) ([]Entry, error) {
	owner := OwnerOf(volume)
	if owner == 0 {
		return nil, nil
	}
	all, err := b.Entries(owner)
	return slices.DeleteFunc(all, func(e Entry) bool {
		return !e.hasVolume(volume, node) && !slices.ContainsFunc(e.Copies, isCopy(volume, node))
	}), err
}

func (e Entry) hasVolume(volume, node string) bool {
	return (node == "" || e.Node == node) && slices.ContainsFunc(e.Volumes, func(v string) bool { return isSameVolume(v, volume) })
}

func isCopy(volume, node string) func(attachment.Copy) bool {
	return func(c attachment.Copy) bool { return c.Node == node && isSameVolume(c.Volume, volume) }
}

// Borrowed returns the volumes that are named after a VMID and that deleted guests with other VMIDs
// have used. No entry lists them, because emptying it must not delete them, but an undo needs them.
func (b Bin) Borrowed(owner uint32) (volumes map[string]bool, err error) {
	vmids, err := b.VMIDs()
	volumes = map[string]bool{}
	for _, vmid := range slices.DeleteFunc(vmids, func(vmid uint32) bool { return vmid == owner }) {
		entries, failure := b.Entries(vmid)
		err = errors.Join(err, failure)
		for _, e := range entries {
			text, failure := b.View.Text(e.ConfigPath())
			if err = errors.Join(err, failure); text == "" {
				continue
			}
			c, _ := guest.Parse(e.Kind, vmid, text)
			for _, volume := range volumesOf(c) {
				if OwnerOf(volume) == owner {
					volumes[volume] = true
				}
			}
		}
	}
	return volumes, err
}

// isSameVolume compares two volumes of one owner. A linked clone may be spelled without its base.
func isSameVolume(a, b string) bool {
	last := func(volume string) string { return volume[strings.LastIndexAny(volume, ":/")+1:] }
	storageA, _, _ := strings.Cut(a, ":")
	storageB, _, _ := strings.Cut(b, ":")
	return storageA == storageB && last(a) == last(b)
}

// Add saves a new entry with the configuration and the firewall file that it keeps, which may
// be nil. It returns the entry with its name.
func (b Bin) Add(e Entry, config, firewall []byte) (Entry, error) {
	for number := 0; ; number++ {
		if e.Name = e.Time.UTC().Format("20060102-150405"); number > 0 {
			e.Name += fmt.Sprintf("-%03d", number)
		}
		err := errors.Join(b.Files.MakeDir(layout.TrashDir), b.Files.MakeDir(DirOf(e.VMID)))
		if err != nil {
			return e, err
		}
		err = b.create(e.file(InfoEnding), []byte(e.String()))
		if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) && number < maxTries { // another node has removed the empty directory
			continue
		}
		if err != nil {
			return e, err
		}
		return e, errors.Join(b.replace(e.ConfigPath(), config), b.replace(e.FirewallPath(), firewall))
	}
}

// maxTries bounds the attempts to write into a directory that others remove.
const maxTries = 500

func (b Bin) create(path string, content []byte) error {
	return b.Files.Edit(path, func(old []byte) ([]byte, error) {
		if old != nil {
			return nil, fs.ErrExist
		}
		return content, nil
	})
}

// createIfMissing leaves a file that exists as it is.
func (b Bin) createIfMissing(path string, content []byte) error {
	if err := b.create(path, content); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// replace saves a file, unless there is no content.
func (b Bin) replace(path string, content []byte) error {
	if len(content) == 0 {
		return nil
	}
	return b.Files.Edit(path, func([]byte) ([]byte, error) { return content, nil })
}

// Update changes an entry, and returns it as it was saved. The error is fs.ErrNotExist if the
// entry is gone.
func (b Bin) Update(e Entry, change func(*Entry)) (Entry, error) {
	err := b.Files.Edit(e.file(InfoEnding), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, fmt.Errorf("trash entry %s: %w", e.ID(), fs.ErrNotExist)
		}
		now, err := parseEntry(e.VMID, e.Name, string(old))
		if err != nil {
			return nil, err
		}
		change(&now)
		e = now
		return []byte(e.String()), nil
	})
	return e, err
}

// Forget removes an entry's files and nothing else. The info file goes last, so that nothing
// is left unlisted.
func (b Bin) Forget(e Entry) error {
	for _, ending := range append(contentEndings(), InfoEnding) {
		if exists, err := b.View.Exists(e.file(ending)); err == nil && !exists {
			continue
		}
		if err := b.Files.Remove(e.file(ending)); err != nil {
			return err
		}
	}
	b.removeDirIfEmpty(e.VMID)
	return nil
}

func (b Bin) removeDirIfEmpty(vmid uint32) {
	if rest, err := b.View.List(DirOf(vmid)); err == nil && len(rest) == 0 {
		_ = b.Files.Remove(DirOf(vmid)) // fails if another entry has just been added
	}
}

// Release takes a volume out of the entries that list it, because it was freed or a guest has
// it again. An entry for that volume alone is removed.
func (b Bin) Release(volume, node string) error {
	holding, err := b.Holding(volume, node)
	for _, e := range holding {
		if e.Reason == VolumeRemoved && len(e.Volumes) == 1 {
			err = errors.Join(err, b.Forget(e))
			continue
		}
		_, failure := b.Update(e, func(e *Entry) {
			if e.hasVolume(volume, node) {
				e.Volumes = slices.DeleteFunc(e.Volumes, func(v string) bool { return isSameVolume(v, volume) })
			}
			e.Copies = slices.DeleteFunc(e.Copies, isCopy(volume, node))
		})
		err = errors.Join(err, pvefs.IgnoreMissing(failure))
	}
	return err
}

// Shrink removes an entry's configuration, firewall file and records. An entry without volumes is
// removed altogether.
func (b Bin) Shrink(e Entry) (err error) {
	if len(e.Volumes)+len(e.Copies) == 0 {
		return b.Forget(e)
	}
	for _, ending := range contentEndings() {
		err = errors.Join(err, b.Files.Remove(e.file(ending)))
	}
	return err
}

// Size returns the bytes that an entry takes in the tree, and those that Shrink would free.
func (b Bin) Size(e Entry) (bytes, shrinkable int) {
	for _, ending := range append(contentEndings(), InfoEnding) {
		content, _ := b.View.Read(e.file(ending)) // a missing file takes none
		if bytes += len(content); ending != InfoEnding || len(e.Volumes)+len(e.Copies) == 0 {
			shrinkable += len(content)
		}
	}
	return bytes, shrinkable
}

// NameOf returns the name or host name of an entry's guest, or "".
func (b Bin) NameOf(e Entry) string {
	text, _ := b.View.Text(e.ConfigPath())
	if text == "" {
		return ""
	}
	c, _ := guest.Parse(e.Kind, e.VMID, text)
	return NameOf(c.Main)
}

// Days returns trash-days of datacenter.cfg, or 0.
func (b Bin) Days() (int, error) {
	c, err := b.View.Datacenter()
	days, _ := strconv.Atoi(c.Get("trash-days")) // 0 if it is not set
	return max(days, 0), err
}

// RequestedDays is how long the trash keeps a guest on request.
const RequestedDays = 7

// DaysOfDestroyed returns how long the trash keeps a guest that is destroyed now, and whether a request decides
// that. It does unless trash-days is set, be it to 0.
func (b Bin) DaysOfDestroyed(isRequested bool) (days int, isOptional bool, err error) {
	c, err := b.View.Datacenter()
	if err != nil {
		return 0, false, err
	}
	if c.Get("trash-days") != "" {
		days, err = b.Days()
		return days, false, err
	}
	if isRequested {
		days = RequestedDays
	}
	return days, true, nil
}

// Runs reports whether a guest may be running on some node, with or without its file.
func (b Bin) Runs(vmid uint32) bool {
	r, err := holding.Read(b.View, vmid)
	return err != nil || r.Runs()
}

func (b Bin) warnf(format string, args ...any) {
	if b.Warn != nil {
		b.Warn(fmt.Sprintf(format, args...))
	}
}
