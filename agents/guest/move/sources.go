package move

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/prerequisite"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// These mark bridges and hookscripts among paths and volumes. No storage has such an ID.
const bridgePrefix, hookPrefix = "bridge ", "hookscript "

// A need is a path, volume or bridge that a container expects on every node.
type need struct {
	key, source string
	isOptional  bool // the container starts without it
}

// needsOf returns a container's prerequisites, and the paths and volumes that are marked as shared.
func needsOf(c *guest.Config) (needs []need) {
	if c.Kind != layout.LXC {
		return nil
	}
	add := func(key, source string, isOptional bool) {
		_, isDeleted := c.Pending.Deletions()[key]
		needs = append(needs, need{key, source, isOptional || isDeleted || c.Pending.Has(key)}) // a start applies what is pending
	}
	for _, item := range prerequisite.Of(c.Kind, c.Main) {
		switch series, _, _ := guest.Series(item.Key); item.Kind {
		case prerequisite.Bridge:
			add(item.Key, bridgePrefix+item.Name, false)
		case prerequisite.Hookscript:
			add(item.Key, hookPrefix+item.Name, false)
		default:
			add(item.Key, item.Name, series == "dev")
		}
	}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		if schema.IsTrue(v.Options["shared"], false) {
			add(v.Key, v.Volume, false)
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
		name, isHook := strings.CutPrefix(strings.TrimPrefix(n.source, bridgePrefix), hookPrefix)
		lack := fmt.Errorf("%s: node '%s' does not have '%s'", n.key, m.Target, name)
		mayBeProvided := prerequisite.HasHook(m.Config.Main) && !isHook
		if !n.isOptional && !mayBeProvided && (m.restart || m.isStartedByHA()) {
			return fmt.Errorf("%w, so the container could not start there", lack)
		}
		m.Log.Warnf("%s", lack)
	}
	return nil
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
		} else if script, isHook := strings.CutPrefix(source, hookPrefix); isHook {
			isGone = s.lacksSnippet(ctx, script)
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

// lacksSnippet leaves it to the start to report a storage that fails.
func (s *session) lacksSnippet(ctx context.Context, volume string) bool {
	at, err := s.Catalog.Locate(volume)
	if err != nil || at.Activate(ctx) != nil {
		return false
	}
	path, err := s.Catalog.Path(volume)
	if err != nil {
		return false
	}
	_, err = storage.Inspect(ctx, s.Catalog, volume, func(context.Context) (os.FileInfo, error) { return os.Stat(path) })
	return errors.Is(err, os.ErrNotExist)
}
