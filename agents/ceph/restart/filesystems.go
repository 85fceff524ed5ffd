package restart

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
)

// A reduction is a setting of a file system that is lowered during an upgrade, because metadata
// servers of different versions must not work on it together.
type reduction struct {
	option, lowered string
	current         func(state.FileSystem) string
}

var reductions = []reduction{
	{"allow_standby_replay", "false", func(fs state.FileSystem) string { return strconv.FormatBool(fs.AllowsStandbyReplay()) }},
	{"max_mds", "1", func(fs state.FileSystem) string { return strconv.Itoa(fs.Map.MaxRanks) }},
}

// claim has the former value, so that a later run restores it after a failure.
func (r reduction) claim(fs state.FileSystem) string {
	return fmt.Sprintf("upgrade/fs/%d/%s", fs.ID, r.option)
}

func (r reduction) set(fs state.FileSystem, value string) client.Command {
	return client.Command{Prefix: "fs set", Args: client.Args{"fs_name": fs.Map.Name, "var": r.option, "val": value}}
}

// reduceToOneServer leaves each file system with one active metadata server, and none that follows its journal.
func (j job) reduceToOneServer(ctx context.Context) error {
	return j.await(ctx, j.timeout(upTimeout), func(c *state.Cluster) (waiting error) {
		for _, fs := range c.FSMap.FileSystems {
			if fs.Map.MaxRanks == 0 { // the operator has taken it down
				continue
			}
			for _, r := range reductions {
				if current := r.current(fs); current != r.lowered {
					j.log.Printf("fs %s: setting %s to %s until the metadata servers are restarted", fs.Map.Name, r.option, r.lowered)
					if err := j.run(ctx, state.Claim(r.claim(fs), current), r.set(fs, r.lowered)); err != nil {
						return err
					}
				}
			}
			if len(fs.Map.Ranks) > 1 || len(fs.Map.Servers) > 1 {
				waiting = state.Waitf("fs %s still has more than one metadata server", fs.Map.Name)
			}
		}
		return waiting
	})
}

// restoreServers takes reduceToOneServer back, once all metadata servers have the same version.
func (j job) restoreServers(ctx context.Context) error {
	return j.await(ctx, electionTimeout, func(c *state.Cluster) error {
		servers, err := client.Query[[]state.Metadata](ctx, j.Ceph, cephcluster.MDS+" metadata", nil)
		if err != nil {
			return err
		}
		isMixed := slices.ContainsFunc(servers, func(m state.Metadata) bool { return m.Version != servers[0].Version })
		for _, fs := range c.FSMap.FileSystems {
			for _, r := range reductions {
				switch former := c.Claims[r.claim(fs)]; {
				case former == "":
				case isMixed:
					j.log.Warnf("fs %s: %s stays at %s while the metadata servers have different versions; the next rolling restart restores it", fs.Map.Name, r.option, r.lowered)
				case r.current(fs) != r.lowered: // the operator has changed it
					err = j.run(ctx, state.Unclaim(r.claim(fs)))
				default:
					j.log.Printf("fs %s: setting %s back to %s", fs.Map.Name, r.option, former)
					err = j.run(ctx, r.set(fs, former), state.Unclaim(r.claim(fs)))
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
}
