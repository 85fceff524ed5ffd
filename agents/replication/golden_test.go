package replication_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/replication"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/fixtures/golden"
)

const suite = "jobs"

type jobCase struct {
	Type, Target, Schedule string
	Guest                  uint32
	Rate                   json.Number
	Disable                any
	Remove                 string `json:"remove_job"`
}

type runs struct{ First, Interval, Count int64 }

// A change is what happens between runs, or some runs.
type change struct {
	Runs   *runs
	Guests map[uint32]map[string]any `json:"set_guest_config"`
	Volume string                    `json:"create_volume"`
	Jobs   map[string]map[string]any `json:"set_job"`
}

type world struct {
	Name   string
	Node   string   `json:"local_node"`
	Online []string `json:"nodes_online"`
	Jobs   map[string]map[string]any
	Guests map[uint32]struct {
		Type, Node string
		Config     map[string]any
	}
	Storage map[string]struct{ Type string }
	Volumes []string `json:"volumes_existing_at_start"`

	Runs     *runs
	Timeline []change
	Single   *struct {
		Job string
		Now int64
	} `json:"run_single_job"`
	Log   string           `json:"expected_log"`
	Syncs []map[string]any `json:"expected_syncs"`
	Error string

	snapshots map[string][]string
	received  map[string]string // by node and volume
	log       []string
	syncs     []map[string]any
	now       int64
	fail      error // of whoever asks for volumes
	s         *replication.Scheduler
}

func (w *world) jobs() (all []replication.Job, err error) {
	for _, id := range slices.Sorted(maps.Keys(w.Jobs)) {
		var j jobCase
		text, _ := json.Marshal(w.Jobs[id])
		if err := json.Unmarshal(text, &j); err != nil {
			return nil, err
		}
		if g, ok := w.Guests[j.Guest]; ok {
			all = append(all, replication.Job{ID: id, Target: j.Target, Schedule: j.Schedule, Rate: j.Rate.String(), Remove: j.Remove,
				Disabled: j.Disable != nil && fmt.Sprint(j.Disable) != "0" && j.Disable != false,
				Guest:    layout.Guest{VMID: j.Guest, Node: g.Node, Kind: layout.Kind(g.Type)}})
		}
	}
	return all, nil
}

// Of, and what follows, is a node whose storages of ZFS can replicate, as that of a
// fresh installation.
func (w *world) Of(_ context.Context, vmid uint32) ([]string, int, error) {
	if w.fail != nil {
		return nil, 0, w.fail
	}
	g := w.Guests[vmid]
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(g.Config)) {
		fmt.Fprintf(&text, "%s: %v\n", key, g.Config[key])
	}
	c, _ := guest.Parse(layout.Kind(g.Type), vmid, text.String())
	return replication.Chosen(c.Kind, c.Main, func(id string) bool { return w.Storage[id].Type == "zfspool" }), 0, nil
}

func (w *world) Snapshots(_ context.Context, id string) ([]string, error) {
	return w.snapshots[id], nil
}

func (w *world) Snapshot(_ context.Context, id, name string) error {
	if !slices.Contains(w.Volumes, id) {
		return fmt.Errorf("no such volid '%s'", id)
	}
	w.snapshots[id] = append(w.snapshots[id], name)
	return nil
}

func (w *world) DeleteSnapshot(_ context.Context, id, name string) error {
	w.snapshots[id] = slices.DeleteFunc(w.snapshots[id], func(have string) bool { return have == name })
	return nil
}

func (w *world) Received(_ context.Context, node, id string) ([]string, error) {
	return []string{w.received[node+" "+id]}, nil
}

func (w *world) Send(_ context.Context, node, id, _, name, _ string) error {
	w.received[node+" "+id] = name
	return nil
}

// run lets the scheduler run, and notes what has changed.
func (w *world) run(t *testing.T, r runs, before map[string]replication.Due, states map[string]replication.State) map[string]replication.Due {
	for i := range r.Count {
		w.now = r.First + i*r.Interval
		if before == nil {
			before = w.due(t)
			for _, id := range slices.Sorted(maps.Keys(before)) {
				w.note(id, "new job next_sync => %d", before[id].Next)
			}
		}
		if err := w.s.Run(t.Context(), w.now); err != nil {
			t.Fatal(err)
		}
		after := w.due(t)
		for _, id := range slices.Sorted(maps.Keys(before)) {
			if _, ok := after[id]; !ok {
				w.note(id, "vanished job")
			}
		}
		for _, id := range slices.Sorted(maps.Keys(after)) {
			w.compare(id, before, after, states[id], w.s.States[id])
		}
		before = after
		clear(states)
		maps.Copy(states, w.s.States)
	}
	return before
}

func (w *world) note(id, format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%d %s: %s", w.now, id, fmt.Sprintf(format, args...)))
}

func (w *world) due(t *testing.T) map[string]replication.Due {
	t.Helper()
	all, err := w.s.Due()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func (w *world) compare(id string, before, after map[string]replication.Due, old, now replication.State) {
	was, ok := before[id]
	if !ok {
		w.note(id, "new job next_sync => %d", after[id].Next)
		return
	}
	if was.Next != after[id].Next {
		w.note(id, "changed config next_sync => %d", after[id].Next)
	}
	var changes []string
	for _, c := range []struct {
		key      string
		old, now any
	}{{"last_node", old.LastNode, now.LastNode}, {"last_try", old.LastTry, now.LastTry}, {"last_sync", old.LastSync, now.LastSync},
		{"fail_count", old.Failures, now.Failures}, {"error", old.Error, now.Error}} {
		if c.old != c.now {
			changes = append(changes, fmt.Sprintf("%s => %v", c.key, c.now))
		}
	}
	if len(changes) > 0 {
		w.note(id, "changed state %s", strings.Join(changes, ", "))
	}
	if !slices.Equal(old.Storages, now.Storages) {
		w.note(id, "changed storeid list %s", strings.Join(now.Storages, ","))
	}
	if now.LastSync != old.LastSync {
		j := after[id]
		w.syncs = append(w.syncs, map[string]any{"id": id, "job": id, "guest": j.Guest.VMID, "vmtype": j.Guest.Kind, "type": j.Guest.Kind,
			"target": j.Target, "start": w.now, "time": w.now, "at": w.now, "now": w.now, "last_sync": old.LastSync})
	}
}

func (w *world) apply(c change) {
	for vmid, more := range c.Guests {
		maps.Copy(w.Guests[vmid].Config, more)
	}
	for id, more := range c.Jobs {
		if w.Jobs[id] == nil {
			w.Jobs[id] = map[string]any{}
		}
		maps.Copy(w.Jobs[id], more)
	}
	if c.Volume != "" {
		w.Volumes = append(w.Volumes, c.Volume)
	}
}

func TestGoldenReplication(t *testing.T) {
	dir := filepath.Join(golden.Dir(t, suite), "replication")
	for _, w := range golden.Cases[*world](t, suite, "replication") {
		golden.Case(t, suite, w.Name, func(t *testing.T) {
			w.snapshots, w.received = map[string][]string{}, map[string]string{}
			if w.Volumes == nil { // those that guests have
				for vmid := range w.Guests {
					ids, _, _ := w.Of(t.Context(), vmid)
					w.Volumes = append(w.Volumes, ids...)
				}
			}
			w.s = &replication.Scheduler{Node: w.Node, Jobs: w.jobs, Volumes: w, Of: w.Of, Zone: time.UTC, States: map[string]replication.State{},
				Online: func(node string) bool { return slices.Contains(w.Online, node) },
				Drop:   func(id string) error { delete(w.Jobs, id); return nil },
				Log:    func(id, text string) { w.note(id, "%s", text) }}
			if w.Single != nil {
				err := w.s.RunOne(t.Context(), w.Single.Job, w.Single.Now)
				if err == nil || strings.TrimSpace(err.Error()) != strings.TrimSpace(w.Error) {
					t.Errorf("error %v, want %q", err, w.Error)
				}
				return
			}
			if w.Runs != nil {
				w.Timeline = append(w.Timeline, change{Runs: w.Runs})
			}
			var before map[string]replication.Due
			states := map[string]replication.State{}
			for _, c := range w.Timeline {
				w.apply(c)
				if c.Runs != nil {
					before = w.run(t, *c.Runs, before, states)
				}
			}
			w.check(t, dir)
		})
	}
}

func (w *world) check(t *testing.T, dir string) {
	if w.Log != "" {
		want, err := os.ReadFile(filepath.Join(dir, w.Log))
		if got := strings.Join(w.log, "\n") + "\n"; err != nil || got != string(want) {
			t.Errorf("%v, got\n%s\nwant\n%s", err, got, want)
		}
	}
	if w.Syncs != nil && len(w.Syncs) != len(w.syncs) {
		t.Fatalf("syncs %v, want %v", w.syncs, w.Syncs)
	}
	for i, want := range w.Syncs {
		for key, value := range want {
			if got := w.syncs[i][key]; fmt.Sprint(got) != fmt.Sprint(value) {
				t.Errorf("sync %d: %s is %v, want %v", i, key, got, value)
			}
		}
	}
}
