package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reserve"
	"etcpve/agents/storage"
	"etcpve/agents/storage/seekable"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
)

// unfinished ends the names of archives that are being written. No list shows them.
const unfinished = ".dat"

// sampleArchive stands for any archive: storages know only the paths of volumes.
const sampleArchive = "vzdump-qemu-100-2000_01_01-00_00_00.vma"

// target makes the directory of archives ready.
func (b Backups) target(ctx context.Context, o options) error {
	if o.storage == "" {
		dir, _ := filepath.Abs(o.dumpDir) // else it would be read as a volume ID
		info, err := storage.Inspect(ctx, b.Catalog, dir, func(context.Context) (os.FileInfo, error) { return os.Stat(o.dumpDir) })
		if err != nil {
			return fmt.Errorf("dumpdir: %w", err)
		}
		if !info.IsDir() {
			return fmt.Errorf("dumpdir: '%s' is not a directory", o.dumpDir)
		}
		return nil
	}
	s, _, err := b.Catalog.Activate(ctx, o.storage)
	if err != nil {
		return fmt.Errorf("could not activate storage '%s': %w", o.storage, err)
	}
	if err := cmp.Or(s.Keeps(storage.Backup), b.Catalog.CheckMarker(ctx, s)); err != nil {
		return err
	}
	if err := b.Catalog.CheckResponds(ctx, o.storage+":backup/"+sampleArchive); errors.Is(err, storage.ErrOffline) {
		return err
	}
	return nil
}

// chooseFleecing decides where the data goes that VMs overwrite while they are read.
func (b Backups) chooseFleecing(ctx context.Context, o *options) error {
	o.fleece = o.Scratch
	if o.fleecing == "" {
		return nil
	}
	s, _, err := b.Catalog.Activate(ctx, o.fleecing)
	if err == nil {
		err = s.Keeps(contenttype.VMVolume)
	}
	if err != nil {
		return fmt.Errorf("fleecing: %w", err)
	}
	if s.Path() == "" {
		o.Fleecing = o.fleecing
	} else {
		o.fleece = s.Path()
	}
	return nil
}

// path is where an archive of a name goes.
func (b Backups) path(o options, name string) (string, error) {
	if o.storage == "" {
		return filepath.Join(o.dumpDir, name), nil
	}
	return b.Catalog.Path(o.storage + ":backup/" + name)
}

// stream writes a backup to whoever reads a pipe, and keeps nothing of it.
func (b Backups) stream(ctx context.Context, o options, j job.Job, kind Kind) error {
	return o.phases(ctx, j, func(o options) error {
		pipe, err := os.OpenFile(o.pipe, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(o.packed(ctx, newWriteBehind(pipe), func(to io.Writer) error { return kind.Write(ctx, j, o.Backup, to) }), pipe.Close())
	}, func() error { return nil }, "TARGET=-")
}

// archive makes the backup of one guest.
func (b Backups) archive(ctx context.Context, o options, j job.Job, kind Kind, began time.Time) error {
	word := string(j.Kind)
	stem := fmt.Sprintf("vzdump-%s-%d-%s", word, j.VMID, began.Format("2006_01_02-15_04_05"))
	name := stem + "." + kind.Form + o.ending
	if err := b.room(ctx, o, j); err != nil {
		return err
	}
	path, err := b.path(o, name)
	if err != nil {
		return err
	}
	logFile := filepath.Join(filepath.Dir(path), stem+".log")
	if err := o.guest.log.copyTo(logFile); err != nil {
		return err
	}
	write := func(o options) error {
		if err := j.Log.Keep(archiveKey, path+unfinished); err != nil {
			return err
		}
		j.Log.Printf("creating vzdump archive '%s'", path)
		return o.write(ctx, path, func(to io.Writer) error { return kind.Write(ctx, j, o.Backup, to) })
	}
	if o.script != "" {
		defer removeOrphanedLabel(path)
	}
	return o.phases(ctx, j, b.recordingFailures(ctx, j, path, write), func() error {
		if err := b.annotate(ctx, o, j, path, name); err != nil {
			return err
		}
		return b.prove(ctx, o, j, path)
	}, "TARGET="+path, "LOGFILE="+logFile)
}

// write has a file written whole, compressed, and on disk under its name; or nothing of
// it stays.
func (o options) write(ctx context.Context, path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path+unfinished, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	out := newWriteBehind(f)
	if err = o.packed(ctx, out, fill); err == nil {
		err = out.sync()
	}
	if errors.Is(out.err, unix.ENOSPC) { // QEMU and tar report only that a write has failed
		err = fmt.Errorf("%s is full: free some space, or keep fewer backups with prune-backups: %w", filepath.Dir(path), out.err)
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = o.label(path)
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, removeUnfinished(f.Name()))
	}
	// Older backups go next: this one's name has to survive a power cut before.
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); !errors.Is(err, unix.EINVAL) { // some network file systems sync no directory
		return err
	}
	return nil
}

// label records the series of an archive, before that gets its name.
func (o options) label(archive string) error {
	f, err := os.OpenFile(series.LabelPath(archive), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(series.Label(o.series))
	return errors.Join(err, f.Sync(), f.Close())
}

// removeUnfinished removes an archive that never got its name, and the label that it may already have.
func removeUnfinished(path string) error {
	removeOrphanedLabel(strings.TrimSuffix(path, unfinished))
	return os.Remove(path)
}

// removeOrphanedLabel removes the label of an archive that does not exist, as when a hook script has moved it away.
func removeOrphanedLabel(archive string) {
	if _, err := os.Lstat(archive); errors.Is(err, os.ErrNotExist) {
		_ = os.Remove(series.LabelPath(archive)) // one that stays does no harm
	}
}

// packed lets the content of a file go through the program that compresses it.
func (o options) packed(ctx context.Context, f io.Writer, fill func(io.Writer) error) error {
	if o.frames > 0 {
		out := seekable.NewWriter(f, o.frames)
		return cmp.Or(fill(out), out.Close())
	}
	if o.packer == nil {
		out := bufio.NewWriterSize(f, 4<<20)
		return errors.Join(fill(out), out.Flush())
	}
	read, write := io.Pipe()
	done := make(chan error, 1)
	go func() {
		_, err := host.System{}.Run(ctx, host.Command{Argv: slices.Concat(o.Gently, o.packer), Input: read, Output: f})
		read.CloseWithError(errors.Join(errors.New("the program that compresses the backup has exited before the backup was complete"), err))
		done <- err
	}()
	out := bufio.NewWriterSize(write, 1<<20)
	err := fill(out)
	if err == nil {
		err = out.Flush()
	}
	write.CloseWithError(err)    // nil is the end
	if e := <-done; err == nil { // it is told of an error of ours, too
		err = e
	}
	return err
}

// A writeBehind has the disk begin with what is written at once, which leaves little for the final sync.
// It leaves the file system's reserve free.
type writeBehind struct {
	to               reserve.Writer
	written, started int64
	err              error // the first one
}

func newWriteBehind(f *os.File) *writeBehind { return &writeBehind{to: reserve.Writer{File: f}} }

func (w *writeBehind) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.err = cmp.Or(w.err, err)
	if w.written += int64(n); w.written-w.started >= 16<<20 {
		_ = unix.SyncFileRange(int(w.to.File.Fd()), w.started, w.written-w.started, unix.SYNC_FILE_RANGE_WRITE) // a hint, which pipes refuse
		w.started = w.written
	}
	return n, err
}

func (w *writeBehind) sync() error {
	w.err = cmp.Or(w.err, w.to.File.Sync())
	return w.err
}

// annotate gives a backup its notes and its protection.
func (b Backups) annotate(ctx context.Context, o options, j job.Job, path, name string) error {
	if info, err := os.Stat(path); err == nil {
		j.Log.Printf("archive file size: %s", size(info.Size()))
		o.report.wrote(path, info.Size())
	}
	if o.storage == "" {
		return nil
	}
	volume := o.storage + ":backup/" + name
	a, at, err := b.Catalog.Annotator(volume)
	if err != nil {
		return err
	}
	if o.notes != "" {
		if err := a.SetNotes(ctx, at.Config, at.Volume, b.notes(ctx, o.notes, j)); err != nil {
			return fmt.Errorf("notes: %w", err)
		}
	}
	if o.protected {
		j.Log.Printf("marking backup as protected")
		if err := a.Protect(ctx, at.Config, at.Volume, true); err != nil {
			return err
		}
	}
	return nil
}

// notes returns those of a new backup. A mistake in their template costs no backup.
func (b Backups) notes(ctx context.Context, template string, j job.Job) string {
	text, err := b.expand(ctx, template, j)
	if err != nil {
		j.Log.Warnf("notes-template is used without expanding it: %s", err)
		return template
	}
	return text
}

// expand fills in a template of one line.
func (b Backups) expand(ctx context.Context, template string, j job.Job) (string, error) {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return "", err
	}
	cluster := "standalone node"
	if text, err := b.Tree.ReadFile("corosync.conf"); err == nil {
		if root, err := corosync.Parse(string(text)); err == nil {
			d, _ := corosync.Define(root) // it has the name, whatever else is wrong
			cluster = cmp.Or(d.Cluster, cluster)
		}
	}
	values := map[string]string{"cluster": cluster, "guestname": guestName(j, c), "node": b.Node, "uid": c.Main.Identity().UID, "vmid": fmt.Sprint(j.VMID)}
	var out strings.Builder
	for rest := template; rest != ""; {
		switch {
		case strings.HasPrefix(rest, `\n`):
			out.WriteByte('\n')
			rest = rest[2:]
		case strings.HasPrefix(rest, `\\`):
			out.WriteByte('\\')
			rest = rest[2:]
		case strings.HasPrefix(rest, `\`):
			return "", fmt.Errorf("'%.2s' is not a valid escape sequence: only \\n and \\\\ are supported", rest)
		case strings.HasPrefix(rest, "{{"):
			variable, after, ok := strings.Cut(rest[2:], "}}")
			value, known := values[variable]
			if !ok || !known {
				return "", fmt.Errorf("'{{%s}}' is none of {{cluster}}, {{guestname}}, {{node}}, {{uid}}, {{vmid}}", variable)
			}
			out.WriteString(value)
			rest = after
		default:
			out.WriteByte(rest[0])
			rest = rest[1:]
		}
	}
	return out.String(), nil
}

// size writes bytes as the logs of backups do: 1.23GB.
func size(bytes int64) string {
	decimals := 0
	if bytes >= 1<<30 {
		decimals = 2
	}
	return strings.NewReplacer(" ", "", "i", "").Replace(render.Bytes(float64(bytes), decimals))
}

func guestName(j job.Job, c *guest.Config) string {
	return cmp.Or(c.Main.Get("name"), c.Main.Get("hostname"), fmt.Sprintf("%s %d", guestkit.Noun(j.Kind), j.VMID))
}
