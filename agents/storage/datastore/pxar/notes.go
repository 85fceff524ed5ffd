package pxar

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
)

// NotesFile is the member of a container's tar backup that has its Notes.
const NotesFile = "etc/vzdump/pct.attrs"

// Notes are what tar and rsync cannot carry: the flags and project IDs of files, and security.NTACL,
// which the root of a user namespace may read but not write. As text they are lines of three quoted
// strings: a path without leading slash, the key of a header's record, and its value.
type Notes map[string][][2]string

// ntACL is the attribute in which Samba keeps Windows ACLs.
const ntACL = "security.NTACL"

// largestNotes bounds the memory for notes.
const largestNotes = 256 << 20 // bytes of text

// ReadNotes reads what Survey has written.
func ReadNotes(from io.Reader) (Notes, error) {
	notes, size := Notes{}, 0
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, 8*largest)
	for n := 1; lines.Scan(); n++ {
		if size += len(lines.Bytes()); size > largestNotes {
			return notes, fmt.Errorf("larger than %d MiB", largestNotes>>20)
		}
		var name, key, value string
		if _, err := fmt.Sscanf(lines.Text(), "%q %q %q", &name, &key, &value); err != nil {
			return notes, fmt.Errorf("line %d: %w", n, err)
		}
		notes[name] = append(notes[name], [2]string{key, value})
	}
	return notes, lines.Err()
}

// Of returns the records of a file.
func (n Notes) Of(name string) map[string]string {
	if n[name] == nil {
		return nil
	}
	records := map[string]string{}
	for _, record := range n[name] {
		records[record[0]] = record[1]
	}
	return records
}

// A Survey walks a directory for a program that is to copy it, so that patterns mean there what
// they mean to Pack.
type Survey struct {
	Exclude []string  // patterns
	Notes   io.Writer // gets the Notes of the files that are not excluded; nil if those are not wanted

	// These learn of each path that the patterns match, and of each other regular file. They may be nil.
	Excluded func(name string)
	Regular  func(name string, st *unix.Stat_t)
}

// Run walks a directory, which has to be at rest.
func (s Survey) Run(ctx context.Context, dir *os.File) error {
	return s.directory(ctx, dir, "", parseRules("", strings.Join(s.Exclude, "\n")))
}

func (s Survey) directory(ctx context.Context, dir *os.File, name string, rules []rule) error {
	names, err := dir.Readdirnames(0)
	if err = errors.Join(err, ctx.Err(), s.note(dir, name)); err != nil {
		return fmt.Errorf("/%s: %w", name, err)
	}
	for _, last := range names {
		if err := s.child(ctx, dir, path.Join(name, last), rules); err != nil {
			return err
		}
	}
	return nil
}

func (s Survey) child(ctx context.Context, dir *os.File, name string, rules []rule) error {
	var st unix.Stat_t
	if unix.Fstatat(int(dir.Fd()), path.Base(name), &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return nil // the program that copies it reports that
	}
	kind := st.Mode & unix.S_IFMT
	if excludes(rules, name, kind == unix.S_IFDIR) {
		if s.Excluded != nil {
			s.Excluded(name)
		}
		return nil
	}
	if kind == unix.S_IFREG && s.Regular != nil {
		s.Regular(name, &st)
	}
	if kind != unix.S_IFDIR && (kind != unix.S_IFREG || s.Notes == nil) {
		return nil
	}
	f, _, _ := open(dir, path.Base(name), kind)
	if f == nil {
		return nil // likewise
	}
	defer f.Close()
	if kind == unix.S_IFDIR {
		return s.directory(ctx, f, name, rules)
	}
	return s.note(f, name)
}

func (s Survey) note(f *os.File, name string) error {
	if s.Notes == nil {
		return nil
	}
	flags, project := fileflags.Get(int(f.Fd()))
	acl, _ := attribute(func(b []byte) (int, error) { return unix.Fgetxattr(int(f.Fd()), ntACL, b) }) // few files have one
	for _, record := range [][3]string{
		{FlagsKey, flags.String(), ""}, {ProjectKey, strconv.FormatUint(uint64(project), 10), "0"}, {XattrKey + ntACL, string(acl), ""},
	} {
		if key, value, unset := record[0], record[1], record[2]; value != unset {
			if _, err := fmt.Fprintf(s.Notes, "%q %q %q\n", name, key, value); err != nil {
				return err
			}
		}
	}
	return nil
}
