package dump

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
	"etcpve/agents/storage/datastore/pxar"
	"etcpve/agents/storage/space"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// liveMounts are the volumes for a stage that takes them from the running container.
func (w *work) liveMounts(ctx context.Context, inEffect *guest.Section) (all []hold.Mount, err error) {
	for _, v := range w.volumes {
		if !slices.ContainsFunc(guest.Volumes(layout.LXC, inEffect), func(in guest.Volume) bool { return in.Volume == v.Volume }) {
			continue
		}
		m := hold.Mount{Key: v.Key, Target: v.Options["mp"]}
		if v.Key != "rootfs" { // which the container cannot unmount
			if m.Source, err = w.Catalog.ActivePath(ctx, v.Volume, ""); err != nil {
				return nil, fmt.Errorf("%s: %w", v.Key, err)
			}
		}
		all = append(all, m)
	}
	return all, nil
}

const largerScratch = "set a tmpdir with more free space, or use mode stop"

// fromCopy copies the files twice: while the container goes on, and what has changed
// meanwhile while it stands still.
func (w *work) fromCopy(ctx context.Context) error {
	dir, err := os.MkdirTemp(w.how.Scratch, fmt.Sprintf("%s%d-", copyName, w.VMID))
	if err != nil {
		return fmt.Errorf("tmpdir: %w", err)
	}
	if err := errors.Join(w.Keep(copyKey, dir), w.give(dir), space.WatchTemporary(ctx, dir, largerScratch)); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	r, _, err := record.Dir(w.at.RunDir).Load(w.VMID)
	if err != nil {
		return err
	}
	stage := hold.Stage{Dir: filepath.Join(w.dir, "root"), Beside: dir, Process: r.Init.PID, Maps: w.maps, Gently: w.how.Gently, Argv: w.rsync()}
	if stage.Mounts, err = w.liveMounts(ctx, r.Section()); err != nil {
		return err
	}
	w.checkEmptied(ctx, stage)
	began := time.Now().Add(-time.Second) // the kernel's clock for files lags a little
	w.flushVolumes(ctx, stage)
	w.Log.Printf("starting first sync to %s", dir)
	// What vanishes under the copy, or changes, is for the second one, which has no limit:
	// the container waits for it.
	first := stage
	first.Argv = slices.Insert(slices.Clone(stage.Argv), 1, fmt.Sprintf("--bwlimit=%d", w.how.Limit))
	w.resumeReplication()
	if err := w.sync(ctx, first); err != nil {
		w.Log.Printf("first sync: %s", err)
	}
	if err := w.pauseReplication(ctx); err != nil {
		return err
	}
	var notes bytes.Buffer
	err = w.still(ctx, func() error {
		w.Log.Printf("starting final sync")
		stage.Gently = nil
		survey := stage
		survey.Argv = append([]string{hold.Itself, hold.Surveys, hold.Here, hold.There, strconv.FormatInt(began.Unix(), 10)}, w.how.Exclude...)
		if err := survey.Play(ctx, w.program, &notes); err != nil {
			return err
		}
		return w.sync(ctx, stage)
	})
	if running, e := w.runs(ctx); err != nil && e == nil && !running {
		w.Log.Printf("the container has stopped in the meantime: reading its volumes directly")
		return w.pack(ctx, "")
	}
	switch {
	case err == nil:
	case strings.Contains(err.Error(), "No space left") || strings.Contains(err.Error(), "quota exceeded"):
		return fmt.Errorf("copy to %s: %w: %s", w.how.Scratch, err, largerScratch)
	default:
		return fmt.Errorf("copy to %s: %w", w.how.Scratch, err)
	}
	w.resumeReplication()
	file := filepath.Join(w.with(), pxar.NotesFile)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, notes.Bytes(), 0o600)); err != nil {
		return err
	}
	return w.form.files(ctx, w.stage([]hold.Mount{{Key: "copy", Source: dir, Directory: true, Options: []string{"ro"}}}))
}

// flushVolumes writes a running container's dirty pages back. The next write to each through mmap
// then changes its file's ctime, which is how the final sync finds such files.
func (w *work) flushVolumes(ctx context.Context, s hold.Stage) {
	s.Argv = []string{"sync", "--file-system"}
	for _, m := range s.Mounts {
		s.Argv = append(s.Argv, hold.Here+"/"+m.Target)
	}
	_ = s.Play(ctx, w.program, io.Discard) // what cannot be written can still be backed up
}

// rsync is the command that copies a container. The patterns only save it work, because the archive
// is made with them once more: it must not exclude more than they do.
func (w *work) rsync() []string {
	var excludes []string
	for _, pattern := range w.how.Exclude {
		switch {
		case strings.HasPrefix(pattern, "!"): // takes back what is before it
			excludes = nil
		case !strings.Contains(pattern, "**") && !strings.HasPrefix(pattern, "#") && !strings.Contains(pattern, `\`):
			excludes = append(excludes, "--filter=- "+pattern)
		}
	}
	argv := []string{"rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--numeric-ids", "--sparse", "--delete", "--no-whole-file",
		"--modify-window=-1"} // compares nanoseconds
	if len(w.maps) > 0 { // whose root can set no others
		argv = append(argv, "--filter=+x user.*", "--filter=+x security.capability", "--filter=-x *")
	}
	return slices.Concat(argv, excludes, []string{hold.Here + "/", hold.There + "/"})
}

// sync runs rsync. The root of an unprivileged container can make no device but the whiteout of
// overlayfs, and could use no other: those are left out.
func (w *work) sync(ctx context.Context, s hold.Stage) error {
	err := s.Play(ctx, w.program, io.Discard)
	if err == nil || len(w.maps) == 0 || !strings.Contains(err.Error(), "] mknod ") {
		return err
	}
	// The whiteouts are there now. A pass without devices tells whether anything else has failed.
	s.Argv = slices.Insert(slices.Clone(s.Argv), len(s.Argv)-2, "--no-devices")
	return s.Play(ctx, w.program, io.Discard)
}
