package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// An operator saves requests in a plain directory, and drives the agent's loop by hand.
type operator struct {
	*testing.T
	agent *Agent
	ran   []string
	clock time.Time // of the last save
}

func newOperator(t *testing.T) *operator {
	// The clock runs behind, so that the files that the agent writes are newer than the saves before them.
	o := &operator{T: t, clock: time.Now().Add(-time.Second)}
	record := func(_ context.Context, r Request, log *Log) error {
		o.ran = append(o.ran, r.Type+r.Params["size"]+r.Params["vmid"])
		log.Printf("working")
		if r.ID == "999" {
			return errors.New("no such guest")
		}
		return nil
	}
	options := Options{Tree: pvefs.At(t.TempDir()), Node: "n1", LogDir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Handlers: map[string]Handler{"resize": record, "qmstart": record, "qmstop": record, "vzdump": record, "qmrollback": record}}
	o.must(os.MkdirAll(options.Tree.Path(Dir("n1")), 0o755))
	var err error
	o.agent, err = New(options)
	o.must(err)
	return o
}

func (o *operator) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// save writes a request after a pause, and lets the agent do all that follows.
func (o *operator) save(pause time.Duration, name, text string) {
	o.Helper()
	o.clock = o.clock.Add(pause + 2*time.Millisecond)
	o.must(o.agent.Tree.Save(o.agent.path(name), []byte(text)))
	o.must(os.Chtimes(o.agent.Tree.Path(o.agent.path(name)), o.clock, o.clock))
	known, err := Recent(o.agent.Tree, "n1")
	o.must(err)
	o.settle()
	all, err := Recent(o.agent.Tree, "n1")
	o.must(err)
	for _, f := range all { // a new task comes right after its request
		if !strings.Contains(fmt.Sprint(known), f.Name) {
			o.must(os.Chtimes(o.agent.Tree.Path(o.agent.path(f.Name)), o.clock, o.clock.Add(time.Millisecond)))
		}
	}
}

func (o *operator) look(name string) (File, State) {
	o.Helper()
	f, err := o.agent.Desired(view.Of(o.agent.Tree), name)
	o.must(err)
	s, err := o.agent.Observe(o.Context(), name, f)
	o.must(err)
	o.agent.Track(name, f, s)
	return f, s
}

func (o *operator) settle() {
	o.Helper()
	for round, acted := 0, true; acted; round++ {
		entries, err := os.ReadDir(o.agent.Tree.Path(Dir("n1")))
		if o.must(err); round > 10 {
			o.Fatalf("the agent does not come to rest; it ran %v", o.ran)
		}
		acted = false
		for _, e := range entries {
			for _, action := range o.agent.Plan(o.look(e.Name())) {
				o.must(o.agent.Apply(o.Context(), e.Name(), action))
				acted = true
			}
		}
	}
}

func (o *operator) wantRan(want string) {
	o.Helper()
	if got := strings.Join(o.ran, " "); got != want {
		o.Fatalf("ran %q, want %q", got, want)
	}
}

const grow = "type: resize\nid: 100\ndisk: scsi0\nsize: +1M\n"

func TestRequestSavedTwiceRunsOnce(t *testing.T) {
	o := newOperator(t)
	o.save(0, "grow", "")
	o.save(0, "grow", grow)
	o.save(time.Second, "grow", grow)
	o.save(5*time.Minute, "grow", "# more room\nsize: +1M\n"+grow)
	o.wantRan("resize+1M")
	f, s := o.look("grow")
	r := o.agent.Report("grow", f, s, nil)
	if got, want := fmt.Sprint(r.Path, r.Lines, r.Pending, r.Errors), fmt.Sprintf("nodes/n1/tasks/grow[{upid %s} {status OK} {endtime %d} {first 1} {log working} {log TASK OK}] [] []", s.naming.task.Name, s.naming.task.Ended); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if f.text != "# more room\nsize: +1M\n"+grow {
		t.Errorf("the request was changed to %q", f.text)
	}
	if s.Now = s.Now.Add(keepNamed + time.Second); fmt.Sprint(o.agent.Plan(f, s)) != "[remove resize 100]" || !o.agent.isResult(s.naming.task.Name) {
		t.Errorf("after a week the plan is %v, want the removal of a request whose task has stayed", o.agent.Plan(f, s))
	}
}

func TestRequestRunsAgainOnPurpose(t *testing.T) {
	o := newOperator(t)
	o.save(0, "job", grow)
	o.save(0, "job", strings.Replace(grow, "+1M", "+2M", 1))
	o.save(0, "job", grow)
	o.save(0, "job", grow+"run: 2\n")
	o.save(time.Hour, "job", grow+"run: 2\n")
	o.wantRan("resize+1M resize+2M resize+1M resize+1M resize+1M")
}

// TestAnOlderCopyOfATaskDoesNotRun puts back the file of a task as it was while the task ran.
func TestAnOlderCopyOfATaskDoesNotRun(t *testing.T) {
	o := newOperator(t)
	o.save(0, "grow", grow)
	all, err := Recent(o.agent.Tree, "n1")
	o.must(err)
	ended := all[0]
	running, _, _ := strings.Cut(ended.text, "status: ")
	for _, hasExpired := range []bool{false, true} {
		if hasExpired {
			o.must(o.agent.Apply(t.Context(), ended.Name, Action{Step: Remove}))
		}
		o.save(0, ended.Name, running)
		o.wantRan("resize+1M")
		if f, _ := o.look(ended.Name); f.text != ended.text {
			t.Errorf("got %q, want %q", f.text, ended.text)
		}
	}
}

func TestUndoneRequestRunsAgain(t *testing.T) {
	o := newOperator(t)
	const start, stop = "type: qmstart\nid: 100\n", "type: qmstop\nid: 100\n"
	o.save(0, "start", start)
	o.save(0, "other", "type: qmstop\nid: 101\n")
	o.save(0, "start", start)
	o.save(0, "stop", stop)
	o.wantRan("qmstart qmstop qmstop")
	o.save(0, "start", start)
	o.save(0, "start", start)
	o.wantRan("qmstart qmstop qmstop qmstart")
}

func TestFailedRequestShowsItsErrorAndCanBeRetried(t *testing.T) {
	o := newOperator(t)
	o.save(0, "start", "type: qmstart\nid: 999\n")
	o.save(0, "start", "type: qmstart\nid: 999\n")
	o.wantRan("qmstart")
	f, s := o.look("start")
	if got := fmt.Sprint(o.agent.Report("start", f, s, nil).Errors); got != "[no such guest]" {
		t.Errorf("errors %s, want [no such guest]", got)
	}
	o.save(time.Hour, "start", "type: qmstart\nid: 999\n")
	o.wantRan("qmstart qmstart")
}

func TestRemovingTheTaskDoesNotRunItsRequestAgain(t *testing.T) {
	o := newOperator(t)
	o.save(0, "grow", grow)
	_, s := o.look("grow")
	o.must(os.Remove(o.agent.Tree.Path(o.agent.path(s.naming.task.Name))))
	var err error
	o.agent, err = New(o.agent.Options)
	o.must(err)
	o.settle()
	o.wantRan("resize+1M")
}

func TestAgentChecksKeysAndResolvesAliases(t *testing.T) {
	o := newOperator(t)
	o.save(0, "typo", grow+"sise: 1\n")
	o.save(0, "backup", "type: vzdump\nid: 100\n")
	o.wantRan("vzdump100")
	if f, _ := o.look("typo"); f.Status != "sise: the type resize has no such key; did you mean size?" {
		t.Errorf("status %q", f.Status)
	}
}

func TestADestructiveRequestRunsOnce(t *testing.T) {
	o := newOperator(t)
	const rollback = "type: qmrollback\nid: 100\nsnapname: before\n"
	report := func() string {
		f, s := o.look("back")
		return fmt.Sprint(o.agent.Report("back", f, s, nil))
	}
	o.save(0, "back", rollback)
	o.save(0, "start", "type: qmstart\nid: 100\n")
	o.save(time.Hour, "back", rollback)
	o.wantRan("qmrollback qmstart")
	if got := report(); !strings.Contains(got, "saved again and is not run") {
		t.Errorf("got %s, want a warning", got)
	}

	o.save(0, "back", rollback+"run: 2\n")
	o.save(0, "back", rollback)
	o.wantRan("qmrollback qmstart qmrollback")

	o.must(os.RemoveAll(o.agent.Tree.Path(Dir("n1")))) // as after a week
	o.must(os.Mkdir(o.agent.Tree.Path(Dir("n1")), 0o755))
	o.must(o.agent.Apply(t.Context(), "back", Action{Step: Forget}))
	o.save(time.Hour, "back", "# restored\n"+rollback)
	o.wantRan("qmrollback qmstart qmrollback")
	if got := report(); !strings.Contains(got, "this request ran at") {
		t.Errorf("got %s, want a refusal", got)
	}
}

func TestADestructiveRequestDoesNotRunAgainOnAnotherNode(t *testing.T) {
	const rollback = "type: qmrollback\nid: 100\nsnapname: before\n"
	first, second := newOperator(t), newOperator(t)
	first.save(0, "back", rollback)
	first.wantRan("qmrollback")
	second.must(os.CopyFS(second.agent.Tree.Path("priv"), os.DirFS(first.agent.Tree.Path("priv"))))
	second.save(0, "back", rollback)
	if f, _ := second.look("back"); !strings.Contains(f.Status, "this request ran at") || len(second.ran) > 0 {
		t.Errorf("the status is %q and %v ran, want a refusal", f.Status, second.ran)
	}
}

func TestADestructiveRequestIsForTheGuestOfItsTime(t *testing.T) {
	o := newOperator(t)
	log := func(name, text string) {
		dir := o.agent.Tree.Path(".history", name)
		o.must(errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "log"), []byte(text), 0o600)))
	}
	const at = " 2026-01-01T00:00:00Z n1 root "
	log("priv/inventory/100", "1"+at+"9\n3"+at+"removed\n4"+at+"9\n")
	for version, id := range map[string]string{"1": "first", "4": "second"} {
		o.must(os.WriteFile(o.agent.Tree.Path(".history/priv/inventory/100", version), []byte(`{"identity":{"guest":"`+id+`"}}`), 0o600))
	}
	o.createGuest(100, "second")
	log("nodes/n1/tasks/early", "2"+at+"9\n")
	log("nodes/n1/tasks/late", "5"+at+"9\n")
	o.save(0, "early", "type: qmrollback\nid: 100\nsnapname: before\n")
	if f, _ := o.look("early"); !strings.Contains(f.Status, "given to another guest") || len(o.ran) > 0 {
		t.Errorf("the status is %q and %v ran, want a refusal", f.Status, o.ran)
	}
	o.save(0, "late", "type: qmrollback\nid: 100\nsnapname: before\n")
	o.wantRan("qmrollback")
}
