package verbs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStopRunsThePreStopHook(t *testing.T) {
	n := newNode(t)
	script, err := n.Catalog.Path("local:snippets/hook")
	n.must(err)
	n.must(os.MkdirAll(filepath.Dir(script), 0o755))
	n.must(os.WriteFile(script, []byte("#!/bin/sh\n[ $2 = post-stop ] || echo $2 >> $0.log\n"), 0o755))
	n.do(Create, 100, blank("hookscript", "local:snippets/hook")...)
	n.do(Start, 100)
	n.do(Stop, 100)
	got, err := os.ReadFile(script + ".log")
	if want := "pre-start\npost-start\npre-stop\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
