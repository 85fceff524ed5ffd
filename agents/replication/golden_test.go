package replication_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/steps"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/section"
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

	EverySync string `json:"every_sync"`

	snapshots map[string][]string
	received  map[string]map[string]string // by node and volume
	states    map[string]schedule.State
	log       []string
	syncs     []map[string]any
	now       int64
	s         schedule.Scheduler
}

// jobs returns those of the local node's guests.
func (w *world) jobs(t *testing.T) (all []replication.Job) {
	for _, id := range slices.Sorted(maps.Keys(w.Jobs)) {
		var j jobCase
		text, _ := json.Marshal(w.Jobs[id])
		if err := json.Unmarshal(text, &j); err != nil {
			t.Fatal(err)
		}
		if g, ok := w.Guests[j.Guest]; ok && g.Node == w.Node {
			all = append(all, replication.Job{Kind: layout.Kind(g.Type), Job: replica.Job{ID: id, VMID: j.Guest, Target: j.Target, Schedule: j.Schedule,
				Rate: j.Rate.String(), Remove: j.Remove, Disabled: j.Disable != nil && fmt.Sprint(j.Disable) != "0" && j.Disable != false}})
		}
	}
	return all
}

// volumesOf returns the replicated volumes of a guest.
func (w *world) volumesOf(vmid uint32) (ids []string, err error) {
	g := w.Guests[vmid]
	var text, storages strings.Builder
	for _, key := range slices.Sorted(maps.Keys(g.Config)) {
		fmt.Fprintf(&text, "%s: %v\n", key, g.Config[key])
	}
	for id, s := range w.Storage {
		fmt.Fprintf(&storages, "%s: %s\n\n", s.Type, id)
	}
	c, _ := guest.Parse(layout.Kind(g.Type), vmid, text.String())
	selection, err := drives.Select(c, section.ParseDocument(storages.String(), ""), func(string) error { return nil })
	for _, v := range selection.Drives {
		ids = append(ids, v.Volume)
	}
	return ids, err
}

// sync runs the steps of a run on volumes in memory, unless every_sync stands in for them.
func (w *world) sync(ctx context.Context, j replication.Job, now int64, say replication.Say) (done schedule.Outcome, err error) {
	w.syncs = append(w.syncs, map[string]any{"job": j.ID, "guest": j.VMID, "vmtype": j.Kind, "start": now, "last_sync_before": w.states[j.ID].LastSync})
	if message, fails := strings.CutPrefix(w.EverySync, "fails with the message "); fails {
		return done, errors.New(strings.Trim(message, `"`))
	}
	if w.EverySync == "succeeds at once" {
		return done, nil
	}
	volumes, err := w.volumesOf(j.VMID)
	if err != nil {
		return done, err
	}
	if w.received[j.Target] == nil {
		w.received[j.Target] = map[string]string{}
	}
	return steps.Run{Job: j, Volumes: volumes, Source: w, Target: &copies{w.received[j.Target], nil}, Say: say,
		Drop: func() error { delete(w.Jobs, j.ID); return nil }}.Do(ctx, now)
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

func (w *world) Hold(_ context.Context, _ map[string]string, take func() error) error { return take() }

// copies is a target that remembers the last snapshot of each volume.
type copies struct {
	has  map[string]string
	sent []string
}

func (c *copies) Prepare(context.Context) (map[string]string, error) { return maps.Clone(c.has), nil }
func (c *copies) Purge(context.Context) error                        { clear(c.has); return nil }

func (c *copies) Send(_ context.Context, volume, _, _ string) error {
	c.sent = append(c.sent, volume)
	return nil
}

func (c *copies) Commit(_ context.Context, name string) error {
	for _, volume := range c.sent {
		c.has[volume] = name
	}
	return nil
}

func (w *world) Load(id string) schedule.State          { return w.states[id] }
func (w *world) Save(id string, s schedule.State) error { w.states[id] = s; return nil }
func (w *world) Forget(id string) error                 { delete(w.states, id); return nil }

func (w *world) OpenLog(id string) (replication.Say, func()) {
	return func(format string, args ...any) { w.note(id, format, args...) }, func() {}
}

// begin gives the world a scheduler without any state.
func (w *world) begin() {
	w.snapshots, w.received, w.states = map[string][]string{}, map[string]map[string]string{}, map[string]schedule.State{}
	w.s = schedule.Scheduler{Node: w.Node, Zone: time.UTC, States: w, Sync: w.sync, Online: func(node string) bool { return slices.Contains(w.Online, node) }}
}

// run lets the scheduler run, and notes what has changed.
func (w *world) run(t *testing.T, r runs, before map[string]int64, states map[string]schedule.State) map[string]int64 {
	for i := range r.Count {
		w.now = r.First + i*r.Interval
		if before == nil {
			before = w.due(t)
			for _, id := range slices.Sorted(maps.Keys(before)) {
				w.note(id, "new job next_sync => %d", before[id])
			}
		}
		for _, j := range w.s.Due(w.jobs(t), w.Load, w.now) {
			_ = w.s.Run(t.Context(), j, w.now) // it is in the state
		}
		after := w.due(t)
		for _, id := range slices.Sorted(maps.Keys(before)) {
			if _, ok := after[id]; !ok {
				w.note(id, "vanished job")
			}
		}
		for _, id := range slices.Sorted(maps.Keys(after)) {
			w.compare(id, before, after, states[id], w.states[id])
		}
		before = after
		clear(states)
		maps.Copy(states, w.states)
	}
	return before
}

func (w *world) note(id, format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%d %s: %s", w.now, id, fmt.Sprintf(format, args...)))
}

// due returns when each job is to run.
func (w *world) due(t *testing.T) map[string]int64 {
	all := map[string]int64{}
	for _, j := range w.jobs(t) {
		if w.s.IsScheduled(j) {
			all[j.ID] = w.s.Next(j, w.states[j.ID])
		}
	}
	return all
}

func (w *world) compare(id string, before, after map[string]int64, old, now schedule.State) {
	was, ok := before[id]
	if !ok {
		w.note(id, "new job next_sync => %d", after[id])
		return
	}
	if was != after[id] {
		w.note(id, "changed config next_sync => %d", after[id])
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
			w.begin()
			if w.Volumes == nil { // those that guests have
				for vmid := range w.Guests {
					ids, _ := w.volumesOf(vmid)
					w.Volumes = append(w.Volumes, ids...)
				}
			}
			if w.Single != nil {
				jobs := w.jobs(t)
				err := w.s.Run(t.Context(), jobs[slices.IndexFunc(jobs, func(j replication.Job) bool { return j.ID == w.Single.Job })], w.Single.Now)
				if err == nil || strings.TrimSpace(err.Error()) != strings.TrimSpace(w.Error) {
					t.Errorf("error %v, want %q", err, w.Error)
				}
				return
			}
			if w.Runs != nil {
				w.Timeline = append(w.Timeline, change{Runs: w.Runs})
			}
			var before map[string]int64
			states := map[string]schedule.State{}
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
