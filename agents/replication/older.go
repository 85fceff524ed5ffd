package replication

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// undoFile lists, in a guest's store, the undo logs that this node has written for its older states.
const undoFile = "undo.json"

type undoLogs struct {
	Version int      `json:"version"`
	Paths   []string `json:"paths"`
}

func (k *keeper) loadUndoLogs() (undoLogs, error) {
	logs := undoLogs{Version: 1}
	err := k.store().Load(undoFile, &logs)
	if errors.Is(err, statefile.ErrDamaged) { // the list serves only to delete logs that are no longer needed
		return undoLogs{Version: 1}, nil
	}
	return logs, pvefs.IgnoreMissing(err)
}

// olderStates returns the states to keep when the copy gets the one that this run has sent, the newest
// first. It saves the blocks that the journals are going to overwrite.
func (s *session) olderStates(ctx context.Context, keep int) ([]replica.OlderState, error) {
	r, e1 := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	p, e2 := s.loadPending()
	own := r.Copies[s.node.Name]
	addsNone := len(own.Older) == 0 && (s.isMigration || !own.IsComplete()) // a migration continues only states that it could not pin
	if err := errors.Join(e1, e2); err != nil || keep <= 0 || addsNone {
		return nil, err
	}
	last, damaged := replica.OlderState{Time: own.Time, State: own.State, Disks: maps.Clone(own.Disks)}, false
	for _, at := range s.slots {
		damaged = damaged || at.modified
		for key, d := range last.Disks {
			damaged = damaged || d.SourceFault == replica.Differs
			if d.Volume != at.Placement.Volume {
				continue
			}
			damaged = damaged || at.Streamed && len(d.Snapshots) == 0
			if j, changes := p.Journals[d.Volume]; changes {
				var err error
				if d.Undo, err = s.writeUndoLog(ctx, at, j); err != nil {
					return nil, fmt.Errorf("cannot keep the previous state of '%s': %w", d.Volume, err)
				}
				last.Disks[key] = d
			}
		}
	}
	all := append([]replica.OlderState{last}, own.Older...)
	for i := range all {
		all[i].Damaged = all[i].Damaged || damaged
	}
	return all[:min(len(all), keep)], nil
}

// writeUndoLog writes the changes that take a journal back, and returns their file.
func (s *session) writeUndoLog(ctx context.Context, at *slot, j journal) (string, error) {
	if info, err := os.Stat(j.Path); err != nil || info.Size() == 0 {
		return "", err
	}
	from, err := volumes.OpenReader(ctx, s.node.Images, s.guest.Catalog, at.Placement.Volume, "")
	if err != nil {
		return "", err
	}
	defer from.Close()
	return s.writeLog(filepath.Dir(j.Path), at.Key, func(to replica.Sink) error { return j.play(blocks.Undo(ctx, to, from, min(at.has, at.Size))) })
}

// writeLog lists a new undo log for the disk with a key, lets fill write it, and returns its path.
func (k *keeper) writeLog(dir, key string, fill func(replica.Sink) error) (string, error) {
	path := filepath.Join(dir, key+"-"+rand.Text()+".undo")
	logs, err := k.loadUndoLogs()
	if logs.Paths = append(logs.Paths, path); err == nil {
		err = k.store().Save(undoFile, logs)
	}
	if err != nil {
		return "", err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	to := journalWriter{blocks.NewEncoder(&blocks.File{File: file}), file}
	return path, errors.Join(fill(to), to.Close())
}

// pruneUndoLogs deletes the undo logs that no recorded state needs.
func (k *keeper) pruneUndoLogs() error {
	logs, e1 := k.loadUndoLogs()
	r, e2 := replica.Read(view.Of(k.node.Tree), k.guest.VMID)
	if err := errors.Join(e1, e2); err != nil || len(logs.Paths) == 0 {
		return err
	}
	needed := r.UndoLogsOn(k.node.Name)
	var left []string
	for _, path := range logs.Paths {
		if needed[path] {
			left = append(left, path)
		} else if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(left) == 0 {
		return k.store().Remove(undoFile)
	} else if len(left) == len(logs.Paths) {
		return nil
	}
	return k.store().Save(undoFile, undoLogs{Version: 1, Paths: left})
}
