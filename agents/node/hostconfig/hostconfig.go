// Package hostconfig applies resolv.conf, hosts and timezone in nodes/NODE to the machine.
//
// A file of the tree is written to the machine once, when it has changed. A later edit on the
// machine stays in effect and is reported as drift. A missing or empty file changes nothing.
package hostconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// Files are the settings of the local machine.
type Files struct {
	Tree     pvefs.Tree
	Node     string
	Etc      string // default /etc
	StateDir string // has a copy of each text that was last applied; survives a reboot
}

// Local returns the path of a file of the machine.
func (f Files) Local(name string) string { return filepath.Join(cmp.Or(f.Etc, "/etc"), name) }

func (f Files) record(name string) string { return filepath.Join(f.StateDir, name+".applied") }

func readIfExists(path string) (string, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(content), err
}

// valueOf returns what the machine is to have for a file of the tree, "" if it is to be left alone.
func valueOf(name, content string) string {
	if name == hostfiles.Timezone {
		zone, _ := hostfiles.ParseTimezone(content)
		return zone
	} else if text := hostfiles.Plain(content); strings.TrimSpace(text) != "" {
		return text
	}
	return ""
}

// read returns what the machine has.
func (f Files) read(name string) (string, error) {
	if name != hostfiles.Timezone {
		return readIfExists(f.Local(name))
	}
	to, _ := os.Readlink(f.Local("localtime")) // a copy of a zone has no name
	_, zone, _ := strings.Cut(to, "zoneinfo/")
	return zone, nil
}

// zones is where the rules of time zones are.
const zones = "/usr/share/zoneinfo"

// CheckZone refuses a time zone that the machine does not have.
func CheckZone(zone string) error {
	if rules, err := os.ReadFile(filepath.Join(zones, filepath.Clean("/"+zone))); err != nil || !filepath.IsLocal(zone) || !strings.HasPrefix(string(rules), "TZif") {
		return fmt.Errorf("no such time zone '%s'", zone)
	}
	return nil
}

func (f Files) write(name, value string) error {
	if err := host.MakeShared(f.Local("")); err != nil {
		return err
	}
	if name != hostfiles.Timezone {
		return host.WriteShared(f.Local(name), []byte(value)) // it may be a link, or mounted: not replaced
	}
	next := f.Local("localtime.new")
	if err := errors.Join(CheckZone(value), os.RemoveAll(next)); err != nil {
		return err
	}
	if err := os.Symlink(filepath.Join(zones, value), next); err != nil {
		return err
	}
	return errors.Join(os.Rename(next, f.Local("localtime")), host.WriteShared(f.Local("timezone"), []byte(value+"\n")))
}

// checkOwner refuses a file that links into /run, where systemd-resolved and resolvconf generate it.
func (f Files) checkOwner(name string) error {
	if to, _ := os.Readlink(f.Local(name)); strings.Contains(to, "/run/") {
		return fmt.Errorf("%s is a link to %s, which another program generates; replace the link by a file", f.Local(name), to)
	}
	return nil
}

func (f Files) withLock(ctx context.Context, do func() error) error {
	if err := os.MkdirAll(f.StateDir, 0o700); err != nil {
		return err
	}
	release, err := host.Flock(ctx, filepath.Join(f.StateDir, "host.lock"))
	if err != nil {
		return err
	}
	defer release()
	return do()
}

// check returns why a text cannot be saved.
func (f Files) check(name, content string) (err error) {
	refused, _ := format.Check(hostfiles.Path(f.Node, name), []byte(content))
	for _, e := range refused {
		err = errors.Join(err, &e)
	}
	return err
}

// Edit changes a setting of the machine at once, and saves it in the tree. Change gets what the
// machine has. If the tree cannot take it, as without quorum, the machine is still changed and warn is told.
func (f Files) Edit(ctx context.Context, name string, change func(old string) (string, error), warn func(format string, a ...any)) error {
	return f.withLock(ctx, func() error {
		old, err := f.read(name)
		if err != nil {
			return err
		}
		content, err := change(old)
		if err != nil {
			return err
		}
		if err := f.check(name, content); err != nil {
			return err
		}
		value, path := valueOf(name, content), hostfiles.Path(f.Node, name)
		if name != hostfiles.Timezone {
			value = content // clients read it back and compare
		}
		if err := f.write(name, value); err != nil {
			return err
		}
		if err = f.checkOwner(name); err == nil {
			err = pvefs.Explain(f.Tree.Save(path, []byte(content)))
		}
		if err != nil {
			warn("the node is changed, but %s is not saved: %v", path, err)
			return nil
		}
		return statefile.Write(f.record(name), []byte(valueOf(name, content)), 0o600)
	})
}
