package main

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/inside"
	"etcpve/agents/storage/datastore/pxar"
)

// packTar has GNU tar write an archive of a directory to standard output, behind the configuration
// and the notes that are in the directory beside. Tar is given the excluded paths and not the
// patterns, which would mean something else to it.
func packTar(ctx context.Context, dir *os.File, beside string, patterns []string) error {
	program, err := exec.LookPath("tar")
	if err != nil {
		return err
	}
	argv := []string{"tar", "--create", "--file=-", "--format=posix", "--numeric-owner", "--sparse", "--acls", "--xattrs",
		"--warning=no-file-ignored", "--warning=no-xattr-write"}
	for _, namespace := range pxar.XattrNamespaces {
		argv = append(argv, "--xattrs-include="+namespace+"*")
	}
	argv = append(argv, "--directory="+beside, "./etc/vzdump/pct.conf", "./etc/vzdump/pct.fw")
	excludes, err := surveyForTar(ctx, dir, beside, patterns)
	if err != nil {
		return err
	}
	if info, err := os.Stat(filepath.Join(beside, pxar.NotesFile)); err == nil && info.Size() > 0 {
		argv = append(argv, "./"+pxar.NotesFile)
	}
	argv = append(append(argv, excludes...), "--directory="+dir.Name(), ".")
	return syscall.Exec(program, argv, os.Environ())
}

// surveyForTar returns tar's options for the excluded paths. It also writes the notes, unless the
// directory is a copy and those of the original are there.
func surveyForTar(ctx context.Context, dir *os.File, beside string, patterns []string) (options []string, err error) {
	list, err := os.Create(filepath.Join(beside, "excluded"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, list.Close()) }()
	lines := bufio.NewWriter(list)
	options = []string{"--anchored", "--no-wildcards", "--exclude-from=" + list.Name()}
	survey := pxar.Survey{Exclude: patterns, Excluded: func(name string) {
		if strings.Contains(name, "\n") || strings.TrimSpace(name) != name { // the list cannot have those
			options = append(options, "--exclude=./"+name)
		} else {
			_, _ = lines.WriteString("./" + name + "\n") // Flush reports an error
		}
	}}
	notes, err := os.OpenFile(filepath.Join(beside, pxar.NotesFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		defer func() { err = errors.Join(err, notes.Close()) }()
		survey.Notes = notes
	} else if !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	err = survey.Run(ctx, dir)
	return options, errors.Join(err, lines.Flush())
}

// surveyOriginal writes the notes of a frozen container to standard output. In its copy it gives
// the files another time that have changed since a moment, so that rsync copies them again even
// if their size and time are the same: writes through mmap, or cp -p, leave them so.
func surveyOriginal(ctx context.Context, dir *os.File, copyDir, since string, patterns []string) error {
	seconds, err := strconv.ParseInt(since, 10, 64)
	if err != nil {
		return err
	}
	copied, err := inside.Open(copyDir, 0, 0)
	if err != nil {
		return err
	}
	defer copied.Close()
	notes := bufio.NewWriter(os.Stdout)
	err = pxar.Survey{Exclude: patterns, Notes: notes, Regular: func(name string, st *unix.Stat_t) {
		if st.Ctim.Sec < seconds {
			return
		}
		other := unix.Timespec{Sec: st.Mtim.Sec - 1}
		_ = copied.In(name, func(dir int, last string) error { // a new file has no copy yet
			return unix.UtimesNanoAt(dir, last, []unix.Timespec{other, other}, unix.AT_SYMLINK_NOFOLLOW)
		})
	}}.Run(ctx, dir)
	return errors.Join(err, notes.Flush())
}
