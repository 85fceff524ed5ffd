package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/move"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A plan is what one guest needs to go, all checks of this side made.
type plan struct {
	config   *guest.Config     // with the bridges that it has there, and without CDs
	digest   string            // of the file as it is
	online   bool              // it runs, and its memory goes too
	restart  bool              // it runs, is shut down here and started there
	hardware guestkit.Hardware // what its state needs
	cargo    []cargo
	storages []string // there
	bridges  []string // there
}

// A cargo is a volume that is copied.
type cargo struct {
	volume, key string
	storage     string // there
	open        bool   // QEMU has it open and makes the copy
}

// plan checks whether the guest can go, and what has to go with it. It changes nothing.
func (s *sending) plan(ctx context.Context) (err error) {
	p := &s.p
	if p.config, err = s.Unlocked(ctx); err != nil {
		return err
	}
	p.digest = p.config.Digest
	if err := s.fit(ctx); err != nil {
		return err
	}
	if p.online, err = s.Running(ctx, s.VMID); err != nil {
		return err
	}
	switch {
	case p.online && move.Restarts(s.Job):
		p.online, p.restart = false, true
	case p.online && s.verbs.Live == nil:
		return fmt.Errorf("can't migrate running %s without --restart", guestkit.Noun(s.Kind))
	case p.online && !s.Bool("online"):
		return errors.New("can't migrate running VM without --online")
	case !p.online && s.Bool("online"):
		s.Log.Printf("%s isn't running. Doing offline migration instead.", guestkit.Noun(s.Kind))
	}
	if p.online {
		if err := s.inEffect(ctx); err != nil {
			return err
		}
	}
	if err := s.volumes(ctx); err != nil {
		return err
	}
	return s.nets()
}

// fit refuses a guest that something holds here.
func (s *sending) fit(ctx context.Context) error {
	managed, err := verbs.Work{Job: s.Job}.HighlyAvailable(ctx, s.VMID)
	switch {
	case err != nil:
		return err
	case managed:
		return managedByHA(s.Kind)
	case s.Bool("delete") && s.p.config.Main.Bool(s.Kind, "protection"):
		return fmt.Errorf("can't remove %s - protection mode enabled", s.Name()) // and so it would be in both clusters
	case len(s.p.config.Snapshots) > 0:
		return fmt.Errorf("cannot remote-migrate %s with snapshots", guestkit.Noun(s.Kind))
	}
	if local := s.verbs.Local(s.p.config); local != nil {
		return fmt.Errorf("can't migrate %s which uses local devices: %s", guestkit.Noun(s.Kind), strings.Join(local, ", "))
	}
	return verbs.Work{Job: s.Job}.Replicated(ctx)
}

func managedByHA(kind layout.Kind) error {
	return fmt.Errorf("cannot remote-migrate %s that is configured for HA", guestkit.Noun(kind))
}

// inEffect learns the hardware of a running guest. The other process is started with what
// the configuration says, so there must be no difference.
func (s *sending) inEffect(ctx context.Context) (err error) {
	isNote := func(p reconcile.Pending) bool {
		return p.Key == edit.NextStart || p.Key == edit.Size || p.Key == edit.Snapshot
	}
	if waiting := slices.DeleteFunc(s.Said(s.VMID).Pending, isNote); len(waiting) > 0 {
		return fmt.Errorf("can't migrate running VM to another cluster while a change is pending: %s: %s", waiting[0].Key, waiting[0].Reason)
	}
	s.p.hardware, err = s.verbs.Live.Hardware(ctx, s.Job, s.p.config)
	return err
}

// volumes finds what has to be copied: all of it, as no storage is the same there.
func (s *sending) volumes(ctx context.Context) error {
	to, err := move.Mapping("target-storage", s.Text("target-storage"))
	if err == nil && s.Text("target-storage") == move.Same {
		err = errors.New("remote migration requires explicit storage mapping")
	}
	if err != nil {
		return err
	}
	inUse, err := s.Guest.Devices(ctx, s.VMID)
	if err != nil {
		return err
	}
	for _, v := range append(guest.Volumes(s.Kind, s.p.config.Main), unused(s.p.config)...) {
		id, _, onStorage := v.Storage()
		switch {
		case v.Volume == "none":
			continue
		case v.IsCDROM() && !v.IsCloudInit():
			if s.p.online {
				return fmt.Errorf("can't migrate running VM with a CD in its drive (%s)", v.Key)
			}
			s.Log.Warnf("%s: the CD '%s' is not migrated", v.Key, v.Volume)
			v.Volume = "none"
			s.p.config.Main.Set(v.Key, v.String())
			continue
		case !onStorage:
			return fmt.Errorf("can't migrate local file/device '%s' (referenced in %s)", v.Volume, v.Key)
		}
		at, err := s.Catalog.Locate(v.Volume)
		if err == nil && (at.Volume.VMID != s.VMID || at.Volume.Content != storage.Images) {
			err = fmt.Errorf("it belongs to guest %d", at.Volume.VMID)
		}
		if err != nil {
			return fmt.Errorf("can't migrate '%s' (referenced in %s): %w", v.Volume, v.Key, err)
		}
		// The state of a TPM travels with the memory; its volume is copied as it is.
		isIdle := v.Bus == "unused" || v.Bus == "efidisk" && inUse[v.Key] == ""
		open := s.p.online && !v.IsCDROM() && v.Bus != "tpmstate" && !isIdle
		s.p.cargo = append(s.p.cargo, cargo{volume: v.Volume, key: v.Key, storage: to(id), open: open})
		s.p.storages = add(s.p.storages, to(id))
	}
	return nil
}

func unused(c *guest.Config) (all []guest.Volume) {
	for _, v := range job.Owned(c.Kind, c.Main) {
		if v.Bus == "unused" {
			all = append(all, v)
		}
	}
	return all
}

func add(list []string, name string) []string {
	if slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

// nets gives the NICs the bridges that they have there.
func (s *sending) nets() error {
	to, err := move.Mapping("target-bridge", s.Text("target-bridge"))
	if err != nil {
		return err
	}
	for _, n := range guest.Nets(s.Kind, s.p.config.Main) {
		if n.Bridge == "" {
			continue
		}
		there := to(n.Bridge)
		if there != n.Bridge {
			s.Log.Printf("mapped: %s from %s to %s", n.Key, n.Bridge, there)
		}
		n.Options["bridge"] = there
		s.p.config.Main.Set(n.Key, n.String())
		s.p.bridges = add(s.p.bridges, there)
	}
	return nil
}

// endpoint reads where the other cluster is. That is in a file of its own below priv/,
// as it holds a token, and the file of a task can be read by others than root.
func (s *sending) endpoint(ctx context.Context) (schema.Values, error) {
	name := filepath.Clean("/" + s.Text(KeyEndpoint))[1:]
	if !strings.HasPrefix(name, "priv/") {
		return nil, fmt.Errorf("%s: '%s' is not a file below priv/", KeyEndpoint, s.Text(KeyEndpoint))
	}
	text, err := s.Read(ctx, name)
	if err == nil { // nobody needs it again, and whoever wrote it may be gone
		err = s.Remove(ctx, name)
	}
	if err != nil {
		return nil, err
	}
	values, err := schema.KeysOf("proxmox-remote").Parse(strings.TrimSpace(string(text)))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return values, nil
}

// entrusted begins the names of the files that entrust writes.
const entrusted = "priv/remote-"

// entrust writes down where the other cluster is, for one task of this node, which
// removes the file when it has read it. The name is the value of KeyEndpoint. It is a
// temporary one, so that the file stays on this node: no log and no history has the
// token.
func entrust(tree pvefs.Tree, endpoint string) (name string, err error) {
	name = fmt.Sprintf("%s%s.tmp.%d", entrusted, rand.Text(), os.Getpid())
	return name, tree.Save(name, []byte(endpoint+"\n"))
}
