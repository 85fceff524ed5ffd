package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// removingLeftovers runs a change of the SDN files. Then it deletes the ACL entries, places in pools
// and firewall files of the zones and VNets that are no longer saved nor applied, so that a later
// one of the same name inherits nothing.
func removingLeftovers(ctx context.Context, tree pvefs.Tree, change func(context.Context) error) error {
	v := view.Of(tree)
	before, unreadable := readOwners(v)
	if err := change(ctx); err != nil || unreadable != nil {
		return err
	}
	gone, err := before.goneFrom(v)
	if err == nil {
		err = gone.removeLeftovers(pvefs.WithoutChecks(ctx), tree)
	}
	if err != nil {
		return fmt.Errorf("the change is made, but permissions and firewall files of deleted VNets may be left: %w", err)
	}
	return nil
}

// owners are the zones and VNets of the saved and the applied configuration.
type owners struct {
	aclPaths map[string]bool
	vnets    map[string]bool // true unless it stands for a bridge of the nodes, whose rules stay in force
}

func readOwners(v *view.View) (owners, error) {
	o := owners{map[string]bool{}, map[string]bool{}}
	for _, read := range []func(sdn.Tree) (*sdn.Config, error){sdn.Saved, sdn.Running} {
		c, err := read(v)
		if err != nil {
			return o, err
		}
		for _, z := range c.Zones {
			o.aclPaths[sdn.ZonePath(z.ID)] = true
		}
		for _, vnet := range c.VNets {
			z, _ := c.Zone(vnet.Zone)
			o.aclPaths[sdn.VNetPath(vnet.Zone, vnet.ID)], o.vnets[vnet.ID] = true, z.Type != "bridge"
		}
	}
	return o, nil
}

// goneFrom returns the owners that a tree no longer has. It returns none while a transaction waits
// for confirmation, because its rollback could bring a VNet back without its firewall.
func (o owners) goneFrom(v *view.View) (owners, error) {
	now, err := readOwners(v)
	for path := range now.aclPaths {
		delete(o.aclPaths, path)
	}
	for vnet := range now.vnets {
		delete(o.vnets, vnet)
	}
	if err != nil || len(o.aclPaths) == 0 {
		return owners{}, err
	}
	names, err := v.List(kept.Dir)
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(layout.Join(kept.Dir, name), kept.PendingPrefix) }) {
		return owners{}, nil
	}
	return o, err
}

func (o owners) removeLeftovers(ctx context.Context, tree pvefs.Tree) error {
	for vnet, ownsRules := range o.vnets {
		if !ownsRules {
			continue
		}
		if err := tree.Remove(filepath.Join("sdn/firewall", vnet+".fw")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(o.aclPaths) == 0 {
		return nil
	}
	return tree.Edit(ctx, user.File, func(content string) (string, error) {
		d := user.ParseDocument(content)
		d.Remove("acl", func(r user.Record) bool {
			path, _ := user.NormalizePath(r.Field(1))
			for ; len(path) > 1; path, _ = layout.Split(path) {
				if o.aclPaths[path] {
					return true
				}
			}
			return false
		})
		return user.Edit(d.String(), o.leavePools)
	})
}

func (o owners) leavePools(c *user.Config) error {
	for _, p := range c.Pools {
		for _, n := range p.VNets() {
			if o.aclPaths[n.VNetPath()] {
				delete(p.Networks, n.String())
			}
		}
	}
	return nil
}
