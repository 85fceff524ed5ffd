package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/statefile"
)

// Files in the store of a guest on the node of its copy.
const (
	pendingFile = "pending.json" // the journals that are not applied yet
	appliedFile = "applied.json" // the state that the volumes have
	resumeFile  = "resume.json"  // the journals of an interrupted run, which the next one continues
)

type pending struct {
	Version  int                `json:"version"`
	State    string             `json:"state,omitempty"` // "" until all journals are complete
	Journals map[string]journal `json:"journals"`        // by volume
}

// A journal is a file with the changes that lead from the complete copy of a volume to the next one.
type journal struct {
	Path string `json:"path"`
	Size int64  `json:"size"` // of the volume afterwards, in bytes

	Source string `json:"source,omitempty"` // the volume whose changes it has

	Waypoints []waypoint `json:"waypoints,omitempty"` // that are still ahead
	Applied   int64      `json:"applied,omitempty"`   // the offset of the last waypoint that was passed
	Stale     []string   `json:"stale,omitempty"`     // snapshots of the volume that the guest no longer has
}

func (k *keeper) store() replica.Store { return k.node.store(k.guest.VMID) }

// loadPending returns version 0 if nothing is pending.
func (k *keeper) loadPending() (pending, error) {
	p := pending{Journals: map[string]journal{}}
	err := k.store().Load(pendingFile, &p)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err == nil && p.Version != 1:
		err = fmt.Errorf("%s has the unknown format %d", k.store().Path(pendingFile), p.Version)
	}
	return p, err
}

func (k *keeper) savePending(p pending) error {
	p.Version = 1
	return k.store().Save(pendingFile, p)
}

// A journalWriter appends to a journal.
type journalWriter struct {
	*blocks.Encoder
	file *os.File
}

func (w journalWriter) Close() error {
	return errors.Join(w.Flush(), w.file.Sync(), w.file.Close(), statefile.SyncDir(filepath.Dir(w.file.Name())))
}

// journalName is the name of the file with the changes of a slot.
func (at *slot) journalName() string { return at.Key + ".journal" }

// openJournal begins or continues the journal of a volume.
func (s *session) openJournal(at *slot) (replica.SinkCloser, error) {
	p, err := s.loadPending()
	if err != nil {
		return nil, err
	}
	volume, flags := at.Placement.Volume, os.O_WRONLY|os.O_APPEND
	j, begun := p.Journals[volume]
	if !begun {
		j = journal{Path: filepath.Join(s.node.scratchDir(s.guest.VMID, volume), at.journalName()), Size: at.Size, Source: at.Offer.Volume}
		p.Journals[volume], flags = j, flags|os.O_CREATE|os.O_TRUNC
		if err := errors.Join(os.MkdirAll(filepath.Dir(j.Path), 0o700), s.savePending(p)); err != nil {
			return nil, err
		}
	}
	file, err := os.OpenFile(j.Path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	w := journalWriter{blocks.NewEncoder(&blocks.File{File: file}), file}
	if !begun && at.has < at.Size {
		_ = w.ZeroAt(at.has, at.Size-at.has) // into the buffer; a grown device may have old data there
	}
	return w, nil
}

// seal makes sure that there is room to apply the journals, and gives them the name of their state.
func (s *session) seal(ctx context.Context, state string) error {
	p, err := s.loadPending()
	if err != nil {
		return err
	}
	r, err := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	if err == nil { // reserving space changes a file's stamp
		err = s.noteWriting(r.Copies[s.node.Name].State, slices.Collect(maps.Keys(p.Journals))...)
	}
	if err != nil {
		return err
	}
	needed := map[string]int64{}
	for volume, j := range p.Journals {
		if err := s.reserve(ctx, volume, j, needed); err != nil {
			return fmt.Errorf("no room to update the copy '%s': %w", volume, err)
		}
	}
	for _, at := range s.slots {
		if j, begun := p.Journals[at.Placement.Volume]; begun {
			j.Stale = at.stale
			p.Journals[at.Placement.Volume] = j
		}
	}
	p.State = state
	return s.savePending(p)
}

// reserve allocates the blocks that a journal writes. Where their places are unknown, it checks the free
// space, which needed sums up by storage, and lets a qcow2 file allocate it.
func (s *session) reserve(ctx context.Context, volume string, j journal, needed map[string]int64) error {
	info, err := os.Stat(j.Path)
	at, e := s.guest.Catalog.Locate(volume)
	if err = errors.Join(err, e); err != nil || info.Size() == 0 || at.Config.Type == "lvm" {
		return err
	}
	if sharesBlocks, _ := s.guest.Catalog.Can("snapshot", volume, ""); at.Config.Path() != "" && at.Volume.Format == "raw" && !sharesBlocks {
		path, err := s.guest.Catalog.Path(volume)
		if err != nil {
			return err
		}
		file, err := blocks.OpenFile(path, true)
		if err != nil {
			return err
		}
		return errors.Join(j.play(blocks.Extents(file.Reserve)), file.File.Close())
	}
	touched, err := j.touchedBytes()
	if err != nil {
		return err
	}
	const metadata = 1 << 20 // bytes
	growth := touched + touched/16 + metadata
	needed[at.ID.Storage] += growth
	status, err := s.guest.Catalog.Status(ctx, at.Config)
	if err == nil && status.Available < needed[at.ID.Storage] {
		err = fmt.Errorf("storage '%s' has %s free, and %s are needed", at.ID.Storage, render.Bytes(float64(status.Available), 1), render.Bytes(float64(needed[at.ID.Storage]), 1))
	}
	if err == nil {
		growth, err = volumes.ReserveGrowth(s.guest.Catalog, volume, growth)
		needed[at.ID.Storage] -= growth // the storage now counts it as used
	}
	return err
}

// touchedBytes returns the size of the blocks that a journal writes to: a thin volume allocates them whole.
func (j journal) touchedBytes() (total int64, err error) {
	previous := int64(-1)
	err = j.play(blocks.Extents(func(offset, length int64) error {
		for block := offset / replica.BlockSize; block*replica.BlockSize < offset+length; block++ {
			if block != previous {
				total, previous = total+replica.BlockSize, block
			}
		}
		return nil
	}))
	return total, err
}

func (j journal) play(to replica.Sink) error { return j.playUntil(to, math.MaxInt64) }

// playUntil passes on the changes that are not known to be applied, up to an offset of the file.
func (j journal) playUntil(to replica.Sink, end int64) error {
	file, err := os.Open(j.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	return blocks.Decode(to, io.NewSectionReader(file, j.Applied, end-j.Applied), j.Size)
}

// settle applies or discards the journals that a run has left, and deletes the undo logs that are of no use.
func (k *keeper) settle(ctx context.Context) error {
	if err := k.settleJournals(ctx); err != nil {
		return err
	}
	return k.pruneUndoLogs()
}

func (k *keeper) settleJournals(ctx context.Context) error {
	p, err := k.loadPending()
	if errors.Is(err, statefile.ErrDamaged) {
		return k.dropDamagedPending(ctx)
	}
	if err != nil || p.Version == 0 {
		return err
	}
	if p.State == "" {
		return k.discard(p)
	}
	// The write proves that no commit is still on its way through the log.
	r, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		if r.Node == "" {
			return replica.ErrUnchanged
		}
		return nil
	})
	if err != nil {
		return err
	}
	if r.Copies[k.node.Name].State != p.State {
		return k.discard(p)
	}
	return k.apply(ctx)
}

// dropDamagedPending removes a list of journals that cannot be read. The copy stays usable if its
// volumes are known to have the recorded state. Otherwise journals may be half applied, so the copy
// counts as incomplete until the next run has compared it with the source.
func (k *keeper) dropDamagedPending(ctx context.Context) error {
	var a applied
	isKnown := k.store().Load(appliedFile, &a) == nil
	_, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		own, hasCopy := r.Copies[k.node.Name]
		if !hasCopy {
			return replica.ErrUnchanged
		}
		if !isKnown || a.State != own.State {
			own.Time, own.State, own.InSync = 0, "", false
			r.Copies[k.node.Name] = own
		}
		return nil
	})
	if err != nil {
		return err
	}
	return k.store().Remove(pendingFile)
}

func (k *keeper) discard(p pending) error {
	if p.State != "" { // without a state, nothing looks for the files
		p.State = ""
		if k.savePending(p) != nil {
			if err := k.store().Remove(pendingFile); err != nil {
				return err
			}
		}
	}
	for _, j := range p.Journals {
		if err := os.Remove(j.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return k.store().Remove(pendingFile)
}

// apply writes the journals of the committed state into the volumes. It may be repeated.
func (k *keeper) apply(ctx context.Context) error {
	v := view.Of(k.node.Tree)
	p, e1 := k.loadPending()
	r, e2 := replica.Read(v, k.guest.VMID)
	held, e3 := holding.Read(v, k.guest.VMID)
	if err := errors.Join(e1, e2, e3); err != nil {
		return err
	}
	own := r.Copies[k.node.Name]
	if own.State != p.State || held.Node == k.node.Name && held.Runs() {
		return errors.Join(fmt.Errorf("the volumes of %s on this node are no longer a copy", k.guest.Name()), k.discard(p))
	}
	for _, volume := range slices.Sorted(maps.Keys(p.Journals)) {
		err := k.passWaypoints(ctx, p, volume)
		if err == nil {
			err = k.applyJournal(ctx, volume, p.Journals[volume], math.MaxInt64)
		}
		if err == nil || errors.Is(err, syscall.ENOSPC) { // a copy-on-write file system needs the space elsewhere
			err = errors.Join(err, volumes.ReleaseGrowth(k.guest.Catalog, volume))
		}
		if err != nil {
			return fmt.Errorf("cannot update the copy '%s' from its journal: %w", volume, err)
		}
	}
	if err := k.revert(ctx, own); err != nil {
		return err
	}
	if err := k.noteApplied(ctx, own); err != nil {
		return err
	}
	return k.discard(p)
}

func (k *keeper) applyJournal(ctx context.Context, volume string, j journal, end int64) error {
	info, err := os.Stat(j.Path)
	if err != nil || min(info.Size(), end) == j.Applied {
		return err
	}
	size, err := k.guest.Catalog.LookUp(ctx, volume)
	if err == nil && size < j.Size {
		err = k.guest.Catalog.Resize(ctx, volume, j.Size)
	}
	if err != nil {
		return err
	}
	to, err := volumes.OpenWriter(ctx, k.node.Images, k.guest.Catalog, volume)
	if err != nil {
		return err
	}
	return errors.Join(j.playUntil(to, end), to.Close())
}
