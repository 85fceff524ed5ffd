// Package files reads and writes the HA files in the formats of Proxmox VE: ha/*,
// nodes/NODE/lrm_status and the HA settings of datacenter.cfg. An edit applies to the file's content
// at the moment of the save.
package files

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/ha"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/rules/hacheck"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Places below the root of the tree.
const (
	Resources = resources.File
	Rules     = resources.RulesFile
	Groups    = "ha/groups.cfg"
	Status    = resources.StatusFile
	Commands  = hacheck.CommandsFile
)

// A Tree is a mounted cluster file system, or a transaction of it.
type Tree struct {
	Root pvefs.Tree
	View *view.View // if set, files are read from it and not from Root
}

// Mistakes are what could not be understood in a file. They come with what
// could: a mistake in one place does not stop the rest from being cared for.
type Mistakes []string

func (m Mistakes) Error() string { return strings.Join(m, "; ") }

// err is nil if there are none.
func (m Mistakes) err() error {
	if len(m) == 0 {
		return nil
	}
	return m
}

// LRMStatus returns the place of a node's LRM status.
func LRMStatus(node string) string { return "nodes/" + node + "/lrm_status" }

// Read returns a file's text; a file that does not exist is empty.
func (t Tree) Read(name string) (string, error) {
	if t.View != nil {
		return t.View.Text(name)
	}
	text, err := t.Root.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// Write replaces a file at once: readers see the old or the new content.
func (t Tree) Write(name, text string) error {
	if err := t.Root.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	return t.Root.Save(name, []byte(text))
}

// Status returns what the master decided last.
func (t Tree) Status() (status ha.ManagerStatus, err error) {
	err = t.readJSON(Status, &status)
	status.Timestamp = t.lastRenewal(Status, status.Format, status.Timestamp)
	return status, err
}

// LRM returns what a node's LRM said last. What cannot be read as JSON says
// nothing, and is one of the Mistakes.
func (t Tree) LRM(node string) (status ha.LRMStatus, err error) {
	err = t.readJSON(LRMStatus(node), &status)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return ha.LRMStatus{}, Mistakes{err.Error()}
	}
	if _, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return ha.LRMStatus{}, Mistakes{err.Error()}
	}
	status.Timestamp = t.lastRenewal(LRMStatus(node), status.Format, status.Timestamp)
	return status, err
}

// lastRenewal returns when the writer of a status file last confirmed it.
func (t Tree) lastRenewal(name string, format int, timestamp int64) int64 {
	if format < ha.StatusFormat || t.View != nil {
		return timestamp
	}
	info, err := t.Root.Stat(name)
	if err != nil {
		return timestamp
	}
	return info.ModTime().Unix()
}

// WriteJSON writes a status file. If only the timestamp would change,
// it sets the modification time instead: that is a commit of the same small size for any number of services.
func (t Tree) WriteJSON(name string, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	text := string(encoded) + "\n"
	if old, err := t.Read(name); err == nil && withoutTimestamp(old) == withoutTimestamp(text) {
		return os.Chtimes(t.Root.Path(name), time.Time{}, time.Now())
	}
	return t.Write(name, text)
}

func withoutTimestamp(status string) string {
	before, after, _ := strings.Cut(status, `"timestamp":`)
	return before + strings.TrimLeft(after, "0123456789")
}

func (t Tree) readJSON(name string, value any) error {
	text, err := t.Read(name)
	if err != nil || strings.TrimSpace(text) == "" {
		return err
	}
	if err := json.Unmarshal([]byte(text), value); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Nodes returns the names of all nodes in order.
func (t Tree) Nodes() (names []string, err error) {
	entries, err := t.Root.ReadDir("nodes")
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Change makes a text of what a file says at the moment of the save. It may be asked
// more than once.
func (t Tree) Change(ctx context.Context, name string, change func(text string) (string, error)) error {
	if err := errors.Join(ctx.Err(), t.Root.MkdirAll(filepath.Dir(name))); err != nil {
		return err
	}
	return t.Root.Edit(ctx, name, change)
}

// Queue adds a command for the master, unless that would drop it.
func (t Tree) Queue(ctx context.Context, command string) error {
	return t.Change(ctx, Commands, func(queued string) (string, error) {
		before, after := view.Of(t.Root).With(map[string][]byte{Commands: []byte(queued)}), queued+command+"\n"
		if refused := hacheck.Orders(before, after); refused != nil {
			return "", errors.New(refused[0].Message)
		}
		return after, nil
	})
}

// Queued returns the commands that wait for the master.
func (t Tree) Queued() (commands []string, err error) {
	text, err := t.Read(Commands)
	return commandsIn(text), err
}

func commandsIn(text string) (commands []string) {
	for line := range strings.SplitSeq(text, "\n") {
		if strings.TrimSpace(line) != "" {
			commands = append(commands, line)
		}
	}
	return commands
}

// Dequeue removes the first n commands.
func (t Tree) Dequeue(ctx context.Context, n int) error {
	if n == 0 {
		return nil
	}
	return t.Change(ctx, Commands, func(text string) (string, error) {
		commands := commandsIn(text)
		rest := ""
		for _, c := range commands[min(n, len(commands)):] {
			rest += c + "\n"
		}
		return rest, nil
	})
}

// Edit changes a section file, and leaves all lines that edit does not touch as they
// are.
func (t Tree) Edit(ctx context.Context, name string, edit func(*section.Document) error) error {
	return t.Change(ctx, name, func(text string) (string, error) {
		d := section.ParseDocument(text, "")
		if err := edit(d); err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		return d.String(), nil
	})
}
