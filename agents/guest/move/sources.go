package move

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/network/bridgeport"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// bridgePrefix marks the name of a bridge among paths and volumes. No storage has such an ID.
const bridgePrefix = "bridge "

// A need is a path, volume or bridge that a container expects on every node.
type need struct {
	key, source string
	isOptional  bool // the container starts without it
}

// needsOf returns a container's devices, bridges and raw bind mounts, and the paths and volumes
// that are marked as shared.
func needsOf(c *guest.Config) (needs []need) {
	if c.Kind != layout.LXC {
		return nil
	}
	add := func(key, source string, isOptional bool) {
		_, isDeleted := c.Pending.Deletions()[key]
		needs = append(needs, need{key, source, isOptional || isDeleted || c.Pending.Has(key)}) // a start applies what is pending
	}
	for _, key := range c.Main.Series("dev") {
		if options, err := c.Main.Values(c.Kind, key); err == nil {
			add(key, options["path"], true)
		}
	}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		if schema.IsTrue(v.Options["shared"], false) {
			add(v.Key, v.Volume, false)
		}
	}
	for _, key := range c.Main.Series("net") {
		if options, err := c.Main.Values(c.Kind, key); err == nil && options["bridge"] != "" {
			add(key, bridgePrefix+options["bridge"], false)
		}
	}
	for _, raw := range c.Main.Raw {
		fields := strings.Fields(raw.Value) // as in fstab
		if raw.Key != "lxc.mount.entry" || len(fields) < 4 || !filepath.IsAbs(fields[0]) {
			continue
		}
		options := strings.Split(fields[3], ",")
		if isBind := slices.Contains(options, "bind") || slices.Contains(options, "rbind"); isBind && !slices.Contains(options, "optional") {
			add(raw.Key, strings.ReplaceAll(fields[0], `\040`, " "), false)
		}
	}
	return needs
}

// checkSources refuses to move a container that is to run on the other node, but could not start there.
// It only warns if the container stays off, can do without what is missing, or has a hook that may provide it.
func (m *Move) checkSources(ctx context.Context) error {
	needs := needsOf(m.Config)
	if len(needs) == 0 {
		return nil
	}
	q := Request{Ask: askMissing}
	for _, n := range needs {
		q.Sources = append(q.Sources, n.source)
	}
	there, err := m.remote.ask(ctx, q)
	if err != nil { // older releases do not know the request
		m.Log.Printf("node '%s' has not checked bridges, devices and mount points: %s", m.Target, err)
		return nil
	}
	for _, n := range needs {
		if !slices.Contains(there.Missing, n.source) {
			continue
		}
		lack := fmt.Errorf("%s: node '%s' does not have '%s'", n.key, m.Target, strings.TrimPrefix(n.source, bridgePrefix))
		if !n.isOptional && !hasHook(m.Config.Main) && (m.restart || m.isStartedByHA()) {
			return fmt.Errorf("%w, so the container could not start there", lack)
		}
		m.Log.Warnf("%s", lack)
	}
	return nil
}

// hasHook reports whether a program of the operator runs before a container starts.
func hasHook(s *guest.Section) bool {
	return s.Has("hookscript") || slices.ContainsFunc(s.Raw, func(r guest.Raw) bool {
		return r.Key == "lxc.hook.pre-start" || r.Key == "lxc.hook.pre-mount"
	})
}

// isStartedByHA reports whether HA wants the guest to run.
func (m *Move) isStartedByHA() bool {
	services, _ := view.Of(m.Tree).HA() // HA starts nothing while it cannot read the file
	state := services[resources.ID(m.Kind, m.VMID)]
	return state == "started" || state == "enabled"
}

// findMissing returns those of some paths, volumes and bridges that this node is known to lack.
func (s *session) findMissing(ctx context.Context, sources []string) (missing []string) {
	for _, source := range sources {
		isGone := false
		if bridge, isBridge := strings.CutPrefix(source, bridgePrefix); isBridge {
			_, exists := bridgeport.New().MTU(bridge)
			isGone = !exists
		} else if !filepath.IsAbs(source) {
			isGone, _ = s.IsGone(ctx, source) // the start reports a storage that fails
		} else if s.Catalog.CheckResponds(ctx, source) == nil {
			_, err := os.Stat(source)
			isGone = errors.Is(err, os.ErrNotExist)
		}
		if isGone {
			missing = append(missing, source)
		}
	}
	return missing
}
