package template

import (
	"archive/tar"
	"context"
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
	"etcpve/agents/storage/datastore/pxar"
)

// A flagged file gets its flags last: some forbid all changes, and others would be inherited.
type flagged struct {
	name  string
	flags fileflags.Flags
}

// layoutFlags only work if a file has them before its data.
const layoutFlags = fileflags.NoCOW | fileflags.Compress | fileflags.NoCompress

// prepareInode sets the project ID of a new file or directory, and notes its flags.
func (t *Target) prepareInode(fd int, m member) {
	if flags := fileflags.Parse(m.PAXRecords[pxar.FlagsKey]); flags != 0 {
		t.flagged = append(t.flagged, flagged{m.name, flags})
		if m.Typeflag == tar.TypeReg {
			_, _ = fileflags.Add(fd, flags&layoutFlags) // Finish tries again, and reports
		}
	}
	project, err := strconv.ParseUint(m.PAXRecords[pxar.ProjectKey], 10, 32)
	switch {
	case err != nil || project == 0:
	case !t.Projects:
		t.lose(m.name, "project ID not set: only root@pam can restore it into an unprivileged container")
	default:
		if err := fileflags.SetProject(fd, uint32(project)); err != nil {
			t.lose(m.name, "project ID not set: "+err.Error())
		}
	}
}

// Finish sets the flags of the unpacked files, after which some of them cannot be changed. It
// returns a warning for each kind of thing that the archive has and the root did not get.
func (t *Target) Finish(ctx context.Context) (warnings []string, err error) {
	for _, f := range t.flagged {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := t.Root.In(f.name, func(dir int, last string) error { return t.setFlags(dir, last, f) }); err != nil && !isGone(err) {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
	}
	for _, l := range t.losses {
		others := ""
		if l.count > 1 {
			others = fmt.Sprintf(" and %d more", l.count-1)
		}
		warnings = append(warnings, fmt.Sprintf("%q%s: %s", "/"+l.first, others, l.what))
	}
	return warnings, nil
}

func (t *Target) setFlags(dir int, last string, f flagged) error {
	var st unix.Stat_t
	err := unix.Fstatat(dir, last, &st, unix.AT_SYMLINK_NOFOLLOW)
	if kind := st.Mode & unix.S_IFMT; err != nil || kind != unix.S_IFREG && kind != unix.S_IFDIR { // replaced since
		return err
	}
	fd, err := unix.Openat(dir, last, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if refused, err := fileflags.Add(fd, f.flags); err != nil {
		t.lose(f.name, fmt.Sprintf("file flag %s not set: %s", refused, err))
	}
	return unix.Close(fd)
}

// A loss is something that files have in the archive and did not get.
type loss struct {
	what, first string
	count       int
}

// maxLosses keeps an archive from flooding the task's log.
const maxLosses = 50

func (t *Target) lose(name, what string) {
	find := func() int { return slices.IndexFunc(t.losses, func(l loss) bool { return l.what == what }) }
	if find() < 0 && len(t.losses) >= maxLosses {
		what = "further attributes not set"
	}
	if i := find(); i >= 0 {
		t.losses[i].count++
		return
	}
	t.losses = append(t.losses, loss{what, name, 1})
}
