package reconcile

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
)

// lamp is an agent whose machine is a map: key → text of the file.
type lamp struct {
	mu    sync.Mutex // guards what follows
	lit   map[string]string
	fail  map[string]error // by action
	tries int
	runs  map[string]int
}

type light struct{ text string }

func (l light) String() string { return "light " + l.text }

func (l light) Describe() Step {
	return Step{Object: "lamp", Verb: "light", Reason: "it is not " + l.text}
}

// Desired follows a text that begins with @ to the file that it names.
func (a *lamp) Desired(v *view.View, key string) (string, error) {
	text, err := v.Text("lamps/" + key)
	if other, ok := strings.CutPrefix(text, "@"); ok {
		return v.Text(other)
	}
	if text == "broken" {
		return "broken", fmt.Errorf("lamps/%s:1: broken", key)
	}
	return text, err
}

func (a *lamp) Observe(_ context.Context, key, _ string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.runs[key]++
	return a.lit[key], nil
}

func (a *lamp) Plan(desired, observed string) []light {
	if desired == observed {
		return nil
	}
	return []light{{desired}, {desired + "!"}}
}

func (a *lamp) Apply(_ context.Context, key string, action light) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tries++
	if err := a.fail[action.text]; err != nil {
		return err
	}
	if !strings.HasSuffix(action.text, "!") {
		a.lit[key] = action.text
	}
	return nil
}

func (a *lamp) Report(key, desired, observed string, _ error) Report {
	r := Report{Path: "lamps/" + key, Lines: []Line{{"lit", observed}}}
	if desired != "" {
		r.Content = []byte(desired)
	}
	if observed == "dim" {
		r.Pending = []Pending{{"light", "needs restart"}}
	}
	return r
}

func (a *lamp) is(key string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lit[key]
}

func newTree(t *testing.T, dirs ...string) string {
	t.Helper()
	tree := t.TempDir()
	for _, dir := range append(dirs, "nodes/n1") {
		if err := os.MkdirAll(filepath.Join(tree, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

// newMount returns a tree that has status files.
func newMount(t *testing.T) string {
	t.Helper()
	tree := mounted.Node(t, "n1")
	if err := os.Mkdir(filepath.Join(tree, "lamps"), 0o755); err != nil {
		t.Fatal(err)
	}
	return tree
}

func newLamp(tree pvefs.Tree) (*lamp, Options) {
	a := &lamp{lit: map[string]string{}, fail: map[string]error{}, runs: map[string]int{}}
	return a, Options{
		Name: "lamp", Tree: tree, Node: "n1", Log: slog.New(slog.DiscardHandler),
		Watches: []Watch{{Dir: "lamps", Key: func(name string) (string, bool) {
			_, ok := layout.ParseVMID(name)
			return name, ok
		}}},
	}
}

func write(t *testing.T, tree pvefs.Tree, path, text string) {
	t.Helper()
	if err := os.WriteFile(tree.Path(path), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// start runs the loop until the test ends.
func start[D, O any, A Action](t *testing.T, agent Agent[D, O, A], o Options) *Loop {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	loop := NewLoop(agent, o)
	go func() { done <- loop.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return loop
}

// eventually polls until ok, for as long as a busy machine may need.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never: %s", what)
		}
	}
}

func TestANewAgentRemovesTheStatusOfWhatHasDisappeared(t *testing.T) {
	tree := pvefs.At(newMount(t))
	write(t, tree, ".status/lamps/1", "state: applied\nlit: on\n")
	hasStatus := func() bool { return Read(tree, "lamps/1").Value("lit") != "" }
	if !hasStatus() {
		t.Fatal("the earlier agent's status is not shown")
	}
	a, o := newLamp(tree)
	o.Watches[0].OwnsStatus = true
	start(t, a, o)
	eventually(t, "the removal of the status", func() bool { return !hasStatus() })
}

func TestFilesAreFollowed(t *testing.T) {
	tree := pvefs.At(newTree(t, "lamps"))
	write(t, tree, "lamps/1", "old")
	a, o := newLamp(tree)
	start(t, a, o)
	eventually(t, "what was there at the start", func() bool { return a.is("1") == "old" })
	write(t, tree, "lamps/2", "new")
	eventually(t, "a new file", func() bool { return a.is("2") == "new" })
	write(t, tree, "lamps/2.tmp.1", "newer")
	if err := os.Rename(tree.Path("lamps/2.tmp.1"), tree.Path("lamps/2")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a renamed file", func() bool { return a.is("2") == "newer" })
	if err := os.Remove(tree.Path("lamps/2")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a removed file", func() bool { return a.is("2") == "" })
}

func TestDirectoriesComeAndGo(t *testing.T) {
	tree := pvefs.At(newTree(t))
	a, o := newLamp(tree)
	start(t, a, o)
	for _, text := range []string{"first", "second"} {
		if err := os.Mkdir(tree.Path("lamps"), 0o755); err != nil {
			t.Fatal(err)
		}
		write(t, tree, "lamps/1", text)
		eventually(t, text, func() bool { return a.is("1") == text })
		write(t, tree, "lamps/1", text+" again")
		eventually(t, text+" again", func() bool { return a.is("1") == text+" again" })
		if err := os.RemoveAll(tree.Path("lamps")); err != nil {
			t.Fatal(err)
		}
	}
}

func TestNothingIsConcludedFromAnAbsentTree(t *testing.T) {
	tree := pvefs.At(newTree(t, "lamps"))
	write(t, tree, "lamps/1", "on")
	a, o := newLamp(tree)
	a.lit["1"] = "on"
	o.Keys = func(context.Context) ([]string, error) { return []string{"1"}, nil }
	if err := os.Rename(tree.Path("nodes"), tree.Path("unmounted")); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(tree.Path("lamps/1")); err != nil {
		t.Fatal(err)
	}
	start(t, a, o)
	eventually(t, "a run", func() bool { a.mu.Lock(); defer a.mu.Unlock(); return a.runs["1"] > 0 })
	if a.is("1") != "on" || a.tries != 0 {
		t.Error("acted on a tree that is not mounted")
	}
}

func TestOneFailureDoesNotHideTheRest(t *testing.T) {
	tree := pvefs.At(newMount(t))
	for key, text := range map[string]string{"1": "bad", "2": "good", "3": "broken", "4": "dim", "5": "worse"} {
		write(t, tree, "lamps/"+key, text)
	}
	a, o := newLamp(tree)
	a.fail["bad"] = errors.Join(errors.New("lamps/1:1: light: fuse"), errors.New("lamps/1:2: cord: frayed"))
	a.fail["worse"] = fmt.Errorf("5: %w", Abandon(errors.New("no socket")))
	a.fail["worse!"] = errors.New("must not be tried")
	start(t, a, o)
	for key, want := range map[string]string{
		"1": "state: failed|lit: |error: lamps/1:1: light: fuse|error: lamps/1:2: cord: frayed",
		"2": "state: applied|lit: good",
		"3": "state: failed|lit: |error: lamps/3:1: broken",
		"4": "state: pending|lit: dim|pending: light: needs restart",
		"5": "state: failed|lit: |error: 5: no socket",
	} {
		var got string
		eventually(t, key+": "+want, func() bool {
			text, _ := os.ReadFile(tree.Path(".status/lamps", key))
			var kept []string
			for line := range strings.Lines(string(text)) {
				if name, _, _ := strings.Cut(line, ":"); !slices.Contains([]string{"digest", "version", "node", "time", "process"}, name) {
					kept = append(kept, strings.TrimSuffix(line, "\n"))
				}
			}
			got = strings.Join(kept, "|")
			return got == want
		})
	}
}

func TestOwnChangesDoNotEndABackOff(t *testing.T) {
	tree := pvefs.At(newTree(t, "nodes/n1", "lamps", ".holders"))
	_, o := newLamp(tree)
	watches := append(o.Watches, Watch{Dir: ".holders", Key: o.Watches[0].Key, Unlisted: true, KeepsBackoff: true})
	w, err := newWatcher(tree, watches, newInputs(), o.Log)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer w.wait()
	defer cancel()
	go w.run(ctx)
	for _, c := range []struct {
		path string
		want wakeUp
	}{{".holders/100", wakeUp{"100", true}}, {"lamps/101", wakeUp{"101", false}}} {
		write(t, tree, c.path, "x")
		got := <-w.keys
		for got.key != c.want.key { // a write raises several events
			got = <-w.keys
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.path, got, c.want)
		}
	}
}

func TestPlanThatNeverEmptiesIsAnError(t *testing.T) {
	a, o := newLamp(pvefs.At(newMount(t)))
	write(t, o.Tree, "lamps/1", "x!")
	start(t, a, o)
	eventually(t, "the error", func() bool {
		return slices.Equal(Read(o.Tree, "lamps/1").Errors, []string{"1: steps remain after 5 attempts: light x!, light x!!"})
	})
}

// stepwiseLamp gets one letter closer to its file in each round. Its seventh step waits for release.
type stepwiseLamp struct {
	*lamp
	release chan struct{}
}

func (a stepwiseLamp) Plan(desired, observed string) []light {
	if desired == observed {
		return nil
	}
	return []light{{desired[:len(observed)+1]}}
}

func (a stepwiseLamp) Apply(ctx context.Context, key string, action light) error {
	if len(action.text) == 7 {
		<-a.release
	}
	return a.lamp.Apply(ctx, key, action)
}

func TestPlanThatKeepsAdvancingIsPending(t *testing.T) {
	l, o := newLamp(pvefs.At(newMount(t)))
	write(t, o.Tree, "lamps/1", "abcdefghijklmnop")
	a := stepwiseLamp{l, make(chan struct{})}
	release := sync.OnceFunc(func() { close(a.release) })
	defer release()
	start(t, a, o)
	status := func() string {
		text, _ := os.ReadFile(o.Tree.Path(".status/lamps/1")) // it is missing at first
		return string(text)
	}
	await.Contains(t, "the status after five rounds", status, "state: pending\n", "pending: agent: next: light abcdef\n")
	release()
	await.Contains(t, "the status at the end", status, "state: applied\n")
}

// slowLamp lights only when it is released.
type slowLamp struct {
	*lamp
	began, release chan struct{}
}

func (a slowLamp) Apply(ctx context.Context, key string, action light) error {
	if action.text == "on" {
		close(a.began)
		<-a.release
	}
	return a.lamp.Apply(ctx, key, action)
}

func TestAnEarlyReportIsVisibleDuringALongAction(t *testing.T) {
	tree := pvefs.At(newMount(t))
	write(t, tree, "lamps/100", "on")
	l, o := newLamp(tree)
	l.lit["100"], o.ReportEarly = "dim", true
	a := slowLamp{l, make(chan struct{}), make(chan struct{})}
	start(t, a, o)
	defer close(a.release)
	<-a.began
	if text, err := os.ReadFile(tree.Path(".status/lamps/100")); !strings.HasPrefix(string(text), "state: pending\n") {
		t.Errorf("the status during the action is %q, %v; want pending", text, err)
	}
}

func TestStatusIsWrittenOnlyWhenItChanges(t *testing.T) {
	tree := pvefs.At(newMount(t))
	p := Publisher{Tree: tree, Node: "n1"}
	path := tree.Path(".status/nodes/n1/qemu-server/100.conf")
	r := Report{Path: "nodes/n1/qemu-server/100.conf", Content: []byte("cores: 2\n"), Lines: []Line{{"guest", "running"}}}
	if err := p.Publish(r, nil); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path)
	for _, line := range []string{"state: applied\n", fmt.Sprintf("digest: %x\n", sha1.Sum(r.Content)), "node: n1\n", "guest: running\n"} {
		if !strings.Contains(string(text), line) {
			t.Errorf("no %q in\n%s", line, text)
		}
	}
	time.Sleep(2 * time.Millisecond) // the resolution of the time that is written
	if err := p.Publish(r, nil); err != nil {
		t.Fatal(err)
	}
	if again, _ := os.ReadFile(path); string(again) != string(text) {
		t.Error("written again without a change")
	}
	if err := p.Publish(r, errors.New("no")); err != nil {
		t.Fatal(err)
	}
	failed, _ := os.ReadFile(path)
	time.Sleep(2 * time.Millisecond) // the resolution of the time that is written
	if err := p.Publish(r, errors.New("no")); err != nil {
		t.Fatal(err)
	}
	if again, _ := os.ReadFile(path); string(again) == string(failed) {
		t.Error("a second failure cannot be told from the first")
	}
	r.Content = nil
	if err := p.Publish(r, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the status of a file that has gone: %v", err)
	}
}

// testQueue runs f in virtual time with a queue that calls run.
func testQueue(t *testing.T, run func(string) (time.Duration, error), f func(ctx context.Context, q *queue)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		o := Options{Name: "test", Settle: 10 * time.Millisecond, Parallel: 2, Log: slog.New(slog.DiscardHandler)}
		q := newQueue(o, func(_ context.Context, key string) (time.Duration, error) { return run(key) })
		f(ctx, q)
		cancel()
		q.wait()
	})
}

// pass lets virtual time pass, and what is due then happen.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestBurstIsOneRun(t *testing.T) {
	runs := 0
	testQueue(t, func(string) (time.Duration, error) { runs++; return 0, nil }, func(ctx context.Context, q *queue) {
		for range 100 {
			q.add(ctx, "1", true)
		}
		pass(time.Minute)
		if runs != 1 {
			t.Errorf("%d runs", runs)
		}
		if len(q.workers) != 0 {
			t.Error("a worker without work")
		}
	})
}

func TestEventDuringARunMakesOneMore(t *testing.T) {
	running, most, runs := 0, 0, 0
	testQueue(t, func(string) (time.Duration, error) {
		running++
		most = max(most, running)
		time.Sleep(time.Second)
		running--
		runs++
		return 0, nil
	}, func(ctx context.Context, q *queue) {
		q.add(ctx, "1", true)
		time.Sleep(500 * time.Millisecond)
		q.add(ctx, "1", true)
		q.add(ctx, "1", false)
		pass(time.Minute)
		if runs != 2 || most != 1 {
			t.Errorf("%d runs, %d at the same time", runs, most)
		}
	})
}

func TestKeysShareTheSlots(t *testing.T) {
	var mu sync.Mutex
	running, most := 0, 0
	count := func(n int) { mu.Lock(); running += n; most = max(most, running); mu.Unlock() }
	testQueue(t, func(string) (time.Duration, error) {
		count(1)
		time.Sleep(time.Second)
		count(-1)
		return 0, nil
	}, func(ctx context.Context, q *queue) {
		for _, key := range []string{"1", "2", "3", "4", "5"} {
			q.add(ctx, key, true)
		}
		pass(10 * time.Second)
		if most != 2 {
			t.Errorf("%d at the same time", most)
		}
	})
}

func TestFailingKeyBacksOff(t *testing.T) {
	var at []time.Duration
	var begin time.Time
	failing := true
	testQueue(t, func(string) (time.Duration, error) {
		at = append(at, time.Since(begin))
		if failing {
			return 0, errors.New("no")
		}
		return 0, nil
	}, func(ctx context.Context, q *queue) {
		begin = time.Now()
		q.add(ctx, "1", true)
		pass(20 * time.Minute)
		for i := 1; i < len(at); i++ {
			gap, full := at[i]-at[i-1]-10*time.Millisecond, min(minBackoff<<(i-1), maxBackoff)
			if gap < full*4/5 || gap > full {
				t.Errorf("retry %d after %v, want up to %v", i, gap, full)
			}
		}
		n := len(at) + 1
		for waited := time.Duration(0); len(at) < n && waited <= maxBackoff; waited += time.Second {
			pass(time.Second) // retries come at random times, but none right after another
		}
		q.add(ctx, "1", false)
		pass(100 * time.Millisecond)
		if len(at) != n {
			t.Error("a resync cut the back-off short")
		}
		failing = false
		q.add(ctx, "1", true)
		pass(100 * time.Millisecond)
		if len(at) != n+1 {
			t.Error("a changed file did not end the back-off")
		}
		pass(time.Hour)
		if len(at) != n+1 {
			t.Error("ran again after success")
		}
	})
}

func TestAgainIsKept(t *testing.T) {
	runs := 0
	testQueue(t, func(string) (time.Duration, error) {
		if runs++; runs < 3 {
			return time.Minute, nil
		}
		return 0, nil
	}, func(ctx context.Context, q *queue) {
		q.add(ctx, "1", true)
		pass(90 * time.Second)
		if runs != 2 {
			t.Errorf("%d runs after 90 s", runs)
		}
		q.add(ctx, "1", false)
		pass(time.Second)
		if runs != 3 {
			t.Errorf("%d runs: a resync does not wait for Again", runs)
		}
	})
}

func TestWhatIsPublishedCanBeReadAgain(t *testing.T) {
	tree := pvefs.At(newMount(t))
	if d := Read(tree, "sdn/b.conf"); !reflect.DeepEqual(d, Document{}) {
		t.Errorf("of a file of which nothing is said: %+v", d)
	}
	begun := time.Now().Truncate(time.Millisecond)
	r := Report{Path: "sdn/b.conf", Content: []byte("x"), Lines: []Line{{"guest", "running"}, {"pid", "7"}},
		Pending: []Pending{{"cores", "needs a restart: it is 2 now"}}}
	if err := (Publisher{Tree: tree, Node: "n1"}).Publish(r, errors.New("one\ntwo: three")); err != nil {
		t.Fatal(err)
	}
	d := Read(tree, r.Path)
	if d.Time.Before(begun) {
		t.Errorf("time %v, published after %v", d.Time, begun)
	}
	if d.State != Failed || !reflect.DeepEqual(d.Pending, r.Pending) || !slices.Equal(d.Errors, []string{"one", "two: three"}) {
		t.Errorf("%+v", d)
	}
	for key, want := range map[string]string{"guest": "running", "pid": "7", "node": "n1", "none": ""} {
		if got := d.Value(key); got != want {
			t.Errorf("%s: %q, want %q", key, got, want)
		}
	}
}

// TestEachKeyHasItsTurn: a resync of many keys looks at some, and at all in the end,
// though keys come and go meanwhile.
func TestEachKeyHasItsTurn(t *testing.T) {
	var l Loop
	var keys []string
	for i := range 1000 {
		keys = append(keys, fmt.Sprint(100+i))
	}
	seen := map[string]bool{}
	for range 1000/mostInTurn + 1 {
		turn := l.turn(keys)
		if len(turn) != mostInTurn {
			t.Fatalf("%d keys in turn", len(turn))
		}
		for _, key := range turn {
			seen[key] = true
		}
		if i := slices.Index(keys, l.last); i >= 0 {
			keys = slices.Delete(slices.Clone(keys), i, i+1) // the last one goes
		}
	}
	for _, key := range keys {
		if !seen[key] {
			t.Errorf("key %s had no turn", key)
		}
	}
	if got := len(l.turn(keys[:100])); got != 25 {
		t.Errorf("of 100 keys, got %d in turn, want 25", got)
	}
	if few := keys[:10]; len(l.turn(few)) != 10 {
		t.Error("few keys are not all in turn")
	}
}

func TestALongStatusIsCutAndKeepsItsErrors(t *testing.T) {
	lines := slices.Repeat([]Line{{"guests", strings.Repeat("100 ", 10_000)}}, 100)
	text := Publisher{}.document(Report{Lines: lines}, errors.New("the cause"), time.Now())
	if len(text) > 32<<10-100 || !strings.Contains(text, "\nerror: the cause\n") || !strings.Contains(text, "\nomitted: ") {
		t.Errorf("%d bytes, ending in %q", len(text), text[len(text)-100:])
	}
}
