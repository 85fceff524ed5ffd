package methods

import (
	"cmp"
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
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/members"
	"etcpve/cfs/layout/draft"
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

// guests keeps the links of guests in their bridges. ifupdown2 as Debian has it would take
// out every port that the file does not name.
const guests = "bridge-ports-condone-regex ^(tap|veth|fwpr|fwln)"

// needed are directories that ifupdown2 fails without, and does not make: that of its lock is there
// only when the node has started with it, and that of routing tables not at all on Debian 13.
var needed = []string{"run/network", "etc/iproute2/rt_tables.d"}

// reload applies what waits. If the node then does not find its cluster again, it goes back
// to what was.
func (d domain) reload(ctx context.Context, log *task.Log) error {
	if _, err := d.Run.Run(ctx, host.Command{Argv: []string{"ifreload", "--help"}}); err != nil {
		return fmt.Errorf("applying network changes without a reboot requires ifupdown2: install the package, or move %s over interfaces and restart the node: %w", d.staged(), err)
	}
	for _, dir := range needed {
		if err := host.MakeShared(filepath.Join(cmp.Or(d.Root, "/"), dir)); err != nil {
			return err
		}
	}
	release, err := d.lockNetwork(ctx, "reload", time.Minute)
	if err != nil {
		return err
	}
	defer release()
	before, err := d.activate(ctx)
	if err != nil {
		return err
	}
	had := d.quorate()
	if err := d.run(ctx, log); err != nil {
		return errors.Join(err, d.back(ctx, log, before))
	}
	if had && !d.returns(ctx) {
		return errors.Join(errors.New("the node could not reach its cluster with the new network configuration"), d.back(ctx, log, before))
	}
	return nil
}

// activate makes what waits the file that counts, and returns what that said before. If
// nothing waits, somebody has edited the file itself.
func (d domain) activate(ctx context.Context) (before []byte, err error) {
	release, err := d.lockNetwork(ctx, "", lockWait)
	if err != nil {
		return nil, err
	}
	defer release()
	if before, err = os.ReadFile(d.current()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	next, err := os.ReadFile(d.staged())
	if errors.Is(err, fs.ErrNotExist) {
		next, err = before, nil
	}
	if err != nil {
		return nil, err
	}
	if text := keeping(string(next)); text != string(before) {
		if err := draft.Save(d.current(), []byte(text), d.mode()); err != nil {
			return nil, err
		}
	}
	return before, d.revert(ctx, nil)
}

// keeping adds the option by which bridges keep their guests, where it is missing.
func keeping(text string) string {
	f := interfaces.Parse(text, nil)
	changed := false
	for _, i := range f.Interfaces {
		if i.Type == interfaces.Bridge && !slices.ContainsFunc(i.Options, func(line string) bool { return strings.HasPrefix(line, "bridge-ports-condone-regex") }) {
			i.Options, changed = append(i.Options, guests), true
		}
	}
	if !changed {
		return text
	}
	whole, err := f.Encode()
	if err != nil {
		return text // the tools say what is wrong with it
	}
	return whole
}

// run has the tools do what the file says.
func (d domain) run(ctx context.Context, log *task.Log) error {
	out, err := d.Run.Run(ctx, host.Command{Argv: []string{"ifreload", "-a"}, Foreign: true})
	for line := range strings.Lines(string(out)) {
		log.Printf("%s", strings.TrimRight(line, "\n"))
	}
	return err
}

// back takes a change back, and keeps it for whoever wants to mend it.
func (d domain) back(ctx context.Context, log *task.Log, before []byte) error {
	log.Warnf("rolling back to the previous network configuration; the change is kept in %s", d.staged())
	ctx = context.WithoutCancel(ctx)
	release, err := d.lockNetwork(ctx, "", lockWait)
	if err != nil {
		return err
	}
	defer release()
	mode := d.mode()
	if _, e := os.Stat(d.staged()); errors.Is(e, fs.ErrNotExist) { // nobody has changed more since
		err = os.Rename(d.current(), d.staged())
	}
	return errors.Join(err, draft.Save(d.current(), before, mode), d.run(ctx, log))
}

func (d domain) quorate() bool {
	text, err := os.ReadFile(filepath.Join(d.Tree, ".members"))
	if err != nil {
		return false
	}
	m, err := members.Parse(text)
	return err == nil && m.Cluster && m.Quorate
}

// returns reports whether the node belongs to the majority after a change, for long enough
// that it would have noticed if not. A break of some seconds is nothing unusual.
func (d domain) returns(ctx context.Context) bool {
	patience := cmp.Or(d.Patience, 30*time.Second)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	since := time.Now()
	for {
		if !d.quorate() {
			since = time.Now()
		} else if time.Since(since) > patience/3 {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(patience / 300):
		}
	}
}
