package ceph

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"uuid"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/osddisk"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/schema"
)

// claimOSD writes a UUID into a section. A new UUID is first recorded on this node.
func (a *Agent) claimOSD(ctx context.Context, action plan.Action) error {
	s, r := action.OSD, action.Record
	if r.UUID == "" {
		r = osddisk.Record{UUID: uuid.NewV4().String(), Section: s.Name, Disk: s.Disk, Number: r.Number, Creating: true}
		if err := a.disks.Remember(r); err != nil {
			return err
		}
	}
	return a.editFile(ctx, func(content string) (_ string, err error) {
		if now, _ := cephcluster.Parse(content).OSD(s.Name); !reflect.DeepEqual(now, s) {
			return "", errEdited
		}
		if content, err = addSiblings(content, s); err != nil {
			return "", err
		}
		return cephcluster.Set(content, cephcluster.TypeOSD, s.Name, cephcluster.Setting{Key: "uuid", Value: r.UUID})
	})
}

// addSiblings gives a new disk with osds-per-device one section for each of its OSDs.
func addSiblings(content string, s cephcluster.OSD) (_ string, err error) {
	config := cephcluster.Parse(content)
	shared := slices.ContainsFunc(config.OSDs, func(o cephcluster.OSD) bool { return o.Name != s.Name && o.Node == s.Node && o.Disk == s.Disk })
	if shared || s.UUID != "" {
		return content, nil
	}
	settings := slices.DeleteFunc(cephcluster.Settings(content, cephcluster.TypeOSD, s.Name), func(one cephcluster.Setting) bool {
		return slices.Contains([]string{"number", "destroy", "wipe"}, one.Key)
	})
	for i := range settings {
		if settings[i].Value == "" { // a boolean without a value
			settings[i].Value = "1"
		}
	}
	for missing, suffix := s.PerDevice-1, 2; missing > 0 && err == nil; suffix++ {
		name := fmt.Sprintf("%s-%d", s.Name, suffix)
		if _, taken := config.OSD(name); !taken {
			content, err = cephcluster.Set(content, cephcluster.TypeOSD, name, settings...)
			missing--
		}
	}
	return content, err
}

func (a *Agent) rememberOSD(_ context.Context, action plan.Action) error {
	return a.disks.Remember(action.Record)
}

func (a *Agent) createOSD(ctx context.Context, action plan.Action) error {
	c, err := state.Read(ctx, a.ceph)
	if err != nil {
		return err
	}
	s := action.OSD
	s.DBSize, s.WALSize = a.volumeSize(c, s.DBSize, "bluestore_block_db_size"), a.volumeSize(c, s.WALSize, "bluestore_block_wal_size")
	return a.disks.Create(ctx, c.Status.FSID, s, action.Record)
}

// stopDrained stops an OSD once its data is elsewhere.
func (a *Agent) stopDrained(ctx context.Context, action plan.Action) error {
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		o, known := c.OSDMap.OSDWithUUID(action.OSD.UUID)
		if !known {
			return errEdited
		}
		if err := a.guard.IsDrained(ctx, c, o); err != nil {
			return err
		}
		return a.stopNow(ctx, o.Daemon(), daemon.HeldDrained)
	})
}

// destroyOSD takes an OSD out of the cluster. Its disk is erased by a later action.
func (a *Agent) destroyOSD(ctx context.Context, action plan.Action) error {
	s := action.OSD
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		o, known := c.OSDMap.OSDWithUUID(s.UUID)
		if !known {
			return nil
		}
		if err := a.guard.MayErase(ctx, c, o); err != nil {
			return err
		}
		if now, _ := a.config().OSD(s.Name); !reflect.DeepEqual(now, s) {
			return errEdited
		}
		if s.Node == a.Node {
			if err := a.stopNow(ctx, o.Daemon(), ""); err != nil {
				return err
			}
		}
		// The capacity that Ceph has measured would be taken for that of the next disk.
		var commands []client.Command
		for _, option := range c.Options {
			if option.Section == o.Daemon().String() && slices.Contains([]string{"osd_mclock_max_capacity_iops_hdd", "osd_mclock_max_capacity_iops_ssd"}, option.Name) {
				commands = append(commands, client.Command{Prefix: "config rm", Args: client.Args{"who": option.Section, "name": option.Name}})
			}
		}
		return a.run(ctx, append(commands, osddisk.ReleaseCommand(o.Number, s.State != cephcluster.Removed))...)
	})
}

func (a *Agent) eraseOSD(ctx context.Context, action plan.Action) error {
	return a.disks.Erase(ctx, action.Record)
}

// volumeSize returns the size of a DB or WAL volume: that of the section, or else Ceph's setting, or else 0.
func (a *Agent) volumeSize(c *state.Cluster, own int64, option string) int64 {
	content, _ := a.Tree.ReadFile(cephconf.Path) // Ceph has just answered with it
	conf := cephconf.Parse(string(content))
	configured, _ := schema.ParseSize(cmp.Or(c.Option("osd", option), c.Option("global", option), conf.Get("osd", option), conf.Get("global", option)))
	return cmp.Or(own, configured)
}
