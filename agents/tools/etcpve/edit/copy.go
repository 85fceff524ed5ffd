package edit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// A workingCopy is the file that the editor opens. Its directory belongs to the user alone, and outlasts a reboot.
type workingCopy struct{ dir, path string }

// originName is the file in the directory with the guest's ID on its first line, followed by the content that was read.
const originName = "origin"

func copiesDir() (string, error) {
	state := os.Getenv("XDG_STATE_HOME")
	if state == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("no place for the text that you edit: %w", err)
		}
		state = filepath.Join(home, ".local/state")
	}
	return filepath.Join(state, "etcpve/edit"), nil
}

// newCopy makes a directory in which the path ends as it does in the tree, so that editors recognize the format.
func newCopy(t target) (c workingCopy, err error) {
	all, err := copiesDir()
	if err == nil {
		err = os.MkdirAll(all, 0o700)
	}
	if err == nil {
		c.dir, err = os.MkdirTemp(all, t.key()+"@"+time.Now().UTC().Format("20060102-150405.000-"))
	}
	if err != nil {
		return c, err
	}
	c.path = filepath.Join(c.dir, "etc/pve", t.path)
	return c, os.MkdirAll(filepath.Dir(c.path), 0o700)
}

// lastCopy returns the newest copy of a file that was not saved.
func lastCopy(t target) (c workingCopy, found bool, err error) {
	all, err := copiesDir()
	if err != nil {
		return c, false, err
	}
	entries, err := os.ReadDir(all)
	for _, e := range slices.Backward(entries) {
		if !strings.HasPrefix(e.Name(), t.key()+"@") {
			continue
		}
		c.dir = filepath.Join(all, e.Name())
		c.path = filepath.Join(c.dir, "etc/pve", t.path)
		onAnyNode, _ := filepath.Glob(filepath.Join(c.dir, "etc/pve/nodes/*/*", filepath.Base(t.path))) // a bad pattern matches nothing
		for _, c.path = range append(onAnyNode, c.path) {
			if _, err := os.Stat(c.path); err == nil {
				return c, true, nil
			}
		}
	}
	return c, false, pvefs.IgnoreMissing(err)
}

func (c workingCopy) read() (string, error) {
	text, err := os.ReadFile(c.path)
	return string(text), err
}

// write saves the text first: with an older origin it is only merged once more.
func (c workingCopy) write(text, base, guestID string) error {
	if err := statefile.WriteUnsynced(c.path, []byte(text), 0o600); err != nil {
		return err
	}
	return statefile.WriteUnsynced(filepath.Join(c.dir, originName), []byte(guestID+"\n"+base), 0o600)
}

func (c workingCopy) origin() (base, guestID string, err error) {
	text, err := os.ReadFile(filepath.Join(c.dir, originName))
	guestID, base, _ = strings.Cut(string(text), "\n")
	return base, guestID, err
}

// rescueFiles returns what an editor that was cut off has left beside the copy, such as nano's
// NAME.save or vim's swap file. A backup, whose name ends in a tilde, has no typed text.
func (c workingCopy) rescueFiles() (paths []string) {
	entries, _ := os.ReadDir(filepath.Dir(c.path)) // without the directory there are none
	for _, e := range entries {
		if e.Name() != filepath.Base(c.path) && !strings.HasSuffix(e.Name(), "~") {
			paths = append(paths, filepath.Join(filepath.Dir(c.path), e.Name()))
		}
	}
	return paths
}

// remove deletes the copy, and its directory unless that has rescue files.
func (c workingCopy) remove() error {
	if c.rescueFiles() != nil {
		return os.Remove(c.path)
	}
	return os.RemoveAll(c.dir)
}

// runEditor has no context: an interrupt belongs to the editor, and killing that would lose typed text.
func (s *Session) runEditor() error {
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"))
	if editor == "" {
		editor = "editor"
		if _, err := exec.LookPath(editor); errors.Is(err, exec.ErrNotFound) {
			editor = "vi"
		}
	}
	cmd := exec.Command("/bin/sh", "-c", "trap : INT; "+editor+` "$@"`, editor, s.copy.path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Env = s.In, s.Out, s.Err, append(os.Environ(), "TMPDIR="+s.copy.dir)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("nothing was saved: the editor '%s' has failed: %w", editor, err)
	}
	return nil
}
