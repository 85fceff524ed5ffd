package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/lazyregexp"
)

// A crushMap is a file with a compiled CRUSH map, and what the OSD map adds to it.
type crushMap struct {
	runner  daemon.Runner
	path    string
	rules   state.Crush
	weights map[int]float64 // of the OSDs; 1 for a missing one
}

// copyMaps returns the cluster's CRUSH map without and with a change, and the function that deletes their files.
func (f *Forecaster) copyMaps(ctx context.Context, c *state.Cluster, change Change) (before, after crushMap, remove func(), err error) {
	compiled, err := f.Ceph.Run(ctx, client.Command{Prefix: "osd getcrushmap", Args: client.Args{"epoch": c.OSDMap.Epoch}})
	if err != nil {
		return before, after, nil, err
	}
	dir, err := os.MkdirTemp("", "crushmap-")
	if err != nil {
		return before, after, nil, err
	}
	remove = func() { os.RemoveAll(dir) }
	before = crushMap{f.Runner, filepath.Join(dir, "before"), c.Crush, map[int]float64{}}
	for _, o := range c.OSDMap.OSDs {
		before.weights[o.Number] = o.Weight
	}
	after = crushMap{f.Runner, filepath.Join(dir, "after"), c.Crush, maps.Clone(before.weights)}
	if err = errors.Join(os.WriteFile(before.path, compiled, 0o600), os.WriteFile(after.path, compiled, 0o600)); err == nil {
		err = after.apply(ctx, change)
	}
	if err != nil {
		remove()
	}
	return before, after, remove, err
}

func (m *crushMap) crushtool(ctx context.Context, args ...string) ([]byte, error) {
	return m.runner.Run(ctx, host.Command{Argv: append([]string{"crushtool"}, args...)})
}

func (m *crushMap) edit(ctx context.Context, args ...string) error {
	_, err := m.crushtool(ctx, append([]string{"--infn", m.path, "--outfn", m.path}, args...)...)
	return err
}

func (m *crushMap) apply(ctx context.Context, change Change) error {
	maps.Copy(m.weights, change.Weights)
	for _, move := range change.Moves {
		args := []string{"--move", move.Bucket}
		for _, place := range move.Below {
			kind, name, _ := strings.Cut(place, "=")
			args = append(args, "--loc", kind, name)
		}
		// Unlike the monitors, crushtool fails for a bucket that is in its place.
		if err := m.edit(ctx, args...); err != nil && !strings.Contains(err.Error(), "already at") {
			return err
		}
	}
	if err := m.setClasses(ctx, change.Classes); err != nil || change.Pool == nil {
		return err
	}
	return m.ensureRule(ctx, change.Pool.Rule)
}

// deviceLine matches an OSD in a decompiled map.
var deviceLine = lazyregexp.New(`(?m)^device (\d+) (\S+).*$`)

// setClasses goes through the text of the map, because crushtool has no option for the class of one OSD.
func (m *crushMap) setClasses(ctx context.Context, classes map[int]string) error {
	if len(classes) == 0 {
		return nil
	}
	text, err := m.crushtool(ctx, "--decompile", m.path)
	if err != nil {
		return err
	}
	text = deviceLine.ReplaceAllFunc(text, func(line []byte) []byte {
		match := deviceLine.FindSubmatch(line)
		number, _ := strconv.Atoi(string(match[1]))
		if class := classes[number]; class != "" {
			return fmt.Appendf(nil, "device %d %s class %s", number, match[2], class)
		}
		return line
	})
	if err := os.WriteFile(m.path+".txt", text, 0o600); err != nil {
		return err
	}
	_, err = m.crushtool(ctx, "--compile", m.path+".txt", "--outfn", m.path)
	return err
}

func (m *crushMap) ensureRule(ctx context.Context, r Rule) error {
	if m.rules.HasRule(r.Name) {
		return nil
	}
	args := []string{"--create-replicated-rule", r.Name, "default", r.Domain}
	if r.Class != "" {
		args = append(args, "--device-class", r.Class)
	}
	if err := m.edit(ctx, args...); err != nil {
		return err
	}
	dump, err := m.crushtool(ctx, "--infn", m.path, "--dump")
	if err != nil {
		return err
	}
	m.rules = state.Crush{} // the former lists are the snapshot's
	return client.Unmarshal(dump, &m.rules)
}

// place returns where the map puts the placement groups of the pool with a number.
func (m *crushMap) place(ctx context.Context, number int, pool Pool) (layout, error) {
	rule, _ := m.rules.Rule(pool.Rule.Name)
	groups := cmp.Or(pool.PGs, 1)
	args := strings.Fields(fmt.Sprintf("--test --show-mappings --rule %d --num-rep %d --pool-id %d --min-x 0 --max-x %d", rule.ID, pool.Size, number, groups-1))
	for _, osd := range slices.Sorted(maps.Keys(m.weights)) {
		if weight := m.weights[osd]; weight != 1 {
			args = append(args, "--weight", strconv.Itoa(osd), strconv.FormatFloat(weight, 'f', -1, 64))
		}
	}
	output, err := m.crushtool(ctx, append(args, "--infn", m.path)...)
	if err != nil {
		return layout{}, err
	}
	l := layout{Pool: pool}
	for line := range strings.Lines(string(output)) { // CRUSH rule 0 x 17 [2,0,1]
		var osds []int
		if words := strings.Fields(line); len(words) == 6 && words[0] == "CRUSH" && json.Unmarshal([]byte(words[5]), &osds) == nil {
			l.groups = append(l.groups, osds)
		}
	}
	if len(l.groups) != groups {
		return l, fmt.Errorf("crushtool has placed %d of the %d groups of pool %s with the rule %s", len(l.groups), groups, pool.Name, pool.Rule.Name)
	}
	return l, nil
}
