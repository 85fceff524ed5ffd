package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/statefile"
	"etcpve/agents/kit/task"
	"etcpve/agents/network/hostnet"
	"etcpve/cfs/format/interfaces"
)

// The task that applies the network is, as in Proxmox VE, that which reloads a service.
const (
	Task       = "srvreload"
	networking = "networking"
)

// Reload returns the task that reloads services, with the network among them.
func Reload(o Options, others task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		if r.ID != networking {
			return others(ctx, r, log)
		}
		return domain{o}.reload(ctx, log)
	}
}

// reloadWait is how long a reload waits for earlier ones.
const reloadWait = 10 * time.Minute

// reload saves what the API shows in the tree, and waits until it is confirmed or rolled back.
// Staged changes stay until they are confirmed, so that they can be corrected after a rollback.
func (d domain) reload(ctx context.Context, log *task.Log) error {
	release, err := d.lockNetwork(ctx, "reload", reloadWait)
	if err != nil {
		return err
	}
	defer release()
	var text, saved string
	err = d.withStaged(ctx, func() (err error) {
		text, saved, err = d.saveInTree(ctx)
		return err
	})
	if err != nil || saved == "" {
		return err
	}
	err = d.Host.ApplyNow(ctx, saved, log.Printf)
	if err != nil && !errors.Is(err, hostnet.ErrIncomplete) {
		return err
	}
	return errors.Join(err, d.upSourced(ctx, saved, log), d.withStaged(ctx, func() error {
		if staged, err := os.ReadFile(d.staged()); err != nil || string(staged) != text { // more was staged meanwhile
			return nil
		}
		return d.unstage()
	}))
}

// saveInTree returns the text that the API shows, and what it has saved for it: nothing, if there
// is no configuration at all.
func (d domain) saveInTree(ctx context.Context) (text, saved string, err error) {
	text, isStaged, err := d.text()
	if err != nil || interfaces.IsEmpty(text) {
		return text, "", err
	}
	origin := d.current()
	if isStaged {
		origin, err = d.staged(), d.checkBase()
	} else {
		err = d.Host.AllowCommandsAgain(ctx)
	}
	if err != nil {
		return text, "", err
	}
	if saved, err = d.Host.Save(origin, text); err != nil || !isStaged {
		return text, saved, err
	}
	return text, saved, d.noteBase()
}

// upSourced has ifupdown2, if it is installed, apply the files that a text sources. The agent reads none of them.
func (d domain) upSourced(ctx context.Context, text string, log *task.Log) error {
	if !d.Host.HasIfupdown2() {
		return nil
	}
	main := interfaces.Parse(text, nil)
	var names []string
	for _, line := range main.Lines {
		words := strings.Fields(line.Text)
		if len(words) != 2 || words[0] != "source" {
			continue
		}
		pattern := filepath.Join(d.Host.Root, words[1])
		if !filepath.IsAbs(words[1]) {
			pattern = filepath.Join(filepath.Dir(d.current()), words[1])
		}
		files, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
		for _, file := range slices.DeleteFunc(files, func(file string) bool { return filepath.Base(file) == "sdn" }) {
			content, _ := os.ReadFile(file) // ifup reports a file that cannot be read
			for name, i := range interfaces.Parse(string(content), nil).Interfaces {
				if i.Autostart && main.Interfaces[name] == nil {
					names = append(names, name)
				}
			}
		}
	}
	if slices.Sort(names); len(names) == 0 {
		return nil
	}
	for _, dir := range []string{"run/network", "etc/iproute2/rt_tables.d"} { // ifupdown2 fails without them
		if err := host.MakeShared(filepath.Join(d.Host.Root, dir)); err != nil {
			return err
		}
	}
	log.Printf("running ifup for the interfaces of sourced files: %s", strings.Join(names, " "))
	_, err := d.Run.Run(ctx, host.Command{Argv: append([]string{"ifup", "--"}, names...), Foreign: true})
	return err
}

// base is a file with the tree's text from which the staged changes were made.
func (d domain) base() string {
	return filepath.Join(filepath.Dir(d.current()), ".interfaces.new.base")
}

func (d domain) treeText() ([]byte, error) {
	content, err := os.ReadFile(filepath.Join(d.Host.Tree, d.Host.Path()))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

func (d domain) noteBase() error {
	content, err := d.treeText()
	if err != nil {
		return err
	}
	return statefile.Write(d.base(), content, 0o600)
}

// checkBase refuses staged changes that would undo a later edit of the tree's file.
func (d domain) checkBase() error {
	base, err := os.ReadFile(d.base())
	if err != nil { // the staged file was written by hand
		return nil
	}
	now, err := d.treeText()
	if err == nil && len(now) > 0 && string(now) != string(base) {
		return fmt.Errorf("%s was changed after the pending changes were made; revert them and make them again", d.Host.Path())
	}
	return err
}

func (d domain) unstage() error { return errors.Join(os.RemoveAll(d.staged()), os.RemoveAll(d.base())) }
