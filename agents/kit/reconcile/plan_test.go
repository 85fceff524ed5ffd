package reconcile

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestFilesThatDesiredReadsAreWatched(t *testing.T) {
	t.Parallel()
	tree := pvefs.At(newTree(t, "lamps", "shades"))
	write(t, tree, "shades/a", "red")
	write(t, tree, "lamps/1", "@shades/a")
	write(t, tree, "lamps/2", "@later/b")
	write(t, tree, "lamps/3", "@top")
	a, o := newLamp(tree)
	o.Resync = 1 << 62 // only events count
	loop := start(t, a, o)
	eventually(t, "the first read", func() bool { return a.is("1") == "red" })
	write(t, tree, "shades/a", "green")
	eventually(t, "a changed input", func() bool { return a.is("1") == "green" })
	write(t, tree, "top", "white")
	eventually(t, "a new input in the root", func() bool { return a.is("3") == "white" })
	if got := sortedKeys(loop.inputs.affected("shades/a")); !slices.Equal(got, []string{"1"}) {
		t.Errorf("shades/a affects %v, want 1", got)
	}
	if err := os.Mkdir(tree.Path("later"), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, tree, "later/b", "blue")
	eventually(t, "an input in a new directory", func() bool { return a.is("2") == "blue" })
	if err := os.Remove(tree.Path("lamps/1")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the inputs of a removed key are forgotten", func() bool { return len(loop.inputs.affected("shades/a")) == 0 })
}

func TestPlanFiles(t *testing.T) {
	tree := pvefs.At(newTree(t, "lamps"))
	for path, text := range map[string]string{"lamps/100": "@shade", "lamps/99": "on", "lamps/7": "on", "shade": "red"} {
		write(t, tree, path, text)
	}
	a, o := newLamp(tree)
	a.lit["99"], a.lit["100"] = "on", "dark"
	loop := NewLoop(a, o)
	plan := func(ctx context.Context, files map[string][]byte) string {
		plans, err := loop.PlanFiles(ctx, files)
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, p := range plans {
			all = append(all, p.Key+" "+p.Unknown+strings.Join(p.Errors, ""))
			if len(p.Steps) > 0 {
				all[len(all)-1] += fmt.Sprint(p.Steps[0])
			}
		}
		return strings.Join(all, "; ")
	}
	for _, c := range []struct {
		files map[string][]byte
		want  string
	}{
		{nil, "7 {light on {lamp light it is not on false false}}; 100 {light red {lamp light it is not red false false}}"},
		{map[string][]byte{"shade": []byte("red")}, ""},
		{map[string][]byte{"unread": []byte("x")}, ""},
		{map[string][]byte{"shade": []byte("blue")}, "100 {light blue {lamp light it is not blue false false}}"},
		{map[string][]byte{"lamps/8": []byte("new")}, "8 {light new {lamp light it is not new false false}}"},
		{map[string][]byte{"lamps/99": nil}, "99 {light  {lamp light it is not  false false}}"},
		{map[string][]byte{"lamps/99": []byte("broken")}, "99 lamps/99:1: broken"},
	} {
		if got := plan(t.Context(), c.files); got != c.want || a.tries != 0 {
			t.Errorf("%q: got %q after %d actions, want %q", c.files, got, a.tries, c.want)
		}
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if got, want := plan(ended, map[string][]byte{"shade": nil}), "100 the agent is still working on 100"; got != want {
		t.Errorf("after the deadline: got %q, want %q", got, want)
	}
}

// chandelier is a lamp whose file lists further files.
type chandelier struct{ *lamp }

func (a chandelier) Report(key, desired, observed string, err error) Report {
	r := a.lamp.Report(key, desired, observed, err)
	for name := range strings.FieldsSeq(desired) {
		r.Others = append(r.Others, Report{Path: name, Content: []byte{}})
	}
	return r
}

func TestTheStatusOfAFurtherFileGoesWithIt(t *testing.T) {
	tree := pvefs.At(newMount(t))
	a, o := newLamp(tree)
	write(t, tree, "lamps/1", "a b")
	start(t, chandelier{a}, o)
	eventually(t, "both others", func() bool { return Read(tree, "a").State == Applied && Read(tree, "b").State == Applied })
	write(t, tree, "lamps/1", "a")
	eventually(t, "one is withdrawn", func() bool { return Read(tree, "a").State == Applied && Read(tree, "b").State == "" })
}
