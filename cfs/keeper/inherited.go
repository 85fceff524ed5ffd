package keeper

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/firewall/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout"
)

// recordInherited writes the list of the firewall lines that an older version has skipped. That
// must happen before a save adds another line with a missing name; saved is the rule file that is
// being saved, or nil. A tree without missing names gets no list.
func (k *Keeper) recordInherited(saved *firewall.Document) error {
	if !inherited.IsOlderTree(func(path string) bool { _, exists := k.Tree.Lookup(path); return exists }) {
		return nil
	}
	applied, err := sdn.ParseRunning(k.read(sdn.RunningFile))
	if err != nil {
		applied = sdn.NewConfig(nil) // as for the firewall
	}
	cluster := firewall.Parse(firewall.Cluster, layout.ClusterFirewall, k.read(layout.ClusterFirewall))
	if saved != nil && len(inherited.Find([]*firewall.Document{saved}, cluster, applied).ByFile) == 0 {
		return nil
	}
	var files []*firewall.Document
	for _, path := range k.ruleFiles() {
		if scope, ok := firewall.ScopeOf(path); ok {
			files = append(files, firewall.Parse(scope, path, k.read(path)))
		}
	}
	lines := inherited.Find(files, cluster, applied)
	if len(lines.ByFile) == 0 && saved == nil {
		return nil
	}
	err = k.edit(inherited.File, func(old string) (string, error) {
		if old != "" { // another node was quicker
			return old, nil
		}
		return lines.String(), nil
	})
	if err == nil && len(lines.ByFile) > 0 {
		k.Report(fmt.Sprintf("rules in %s name a missing security group, IP set or alias, and are skipped as before the upgrade; see the status of these files",
			strings.Join(slices.Sorted(maps.Keys(lines.ByFile)), ", ")))
	}
	return err
}
