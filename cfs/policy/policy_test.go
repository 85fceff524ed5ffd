package policy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func treeOf(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for path, content := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, path), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestChecksSeeTheTransactionAndGiveReasons(t *testing.T) {
	change := Transaction{
		Author: "ann@pve", Message: "why", Changes: "M a.cfg\n", Diff: "+new\n", Files: map[string][]byte{"a.cfg": {}},
		Before: treeOf(t, map[string]string{"a.cfg": "old\n"}), After: treeOf(t, map[string]string{"a.cfg": "new\n"}),
	}
	for program, want := range map[string]string{
		"#!/bin/sh\necho fine": "<nil>",
		"#!/bin/sh\necho $PVE_AUTHOR $PVE_MESSAGE $(cat - $PVE_DIFF a.cfg $PVE_BEFORE/a.cfg); echo more >&2; exit 1": "priv/policy/x: ann@pve why M a.cfg +new new old\npriv/policy/x: more",
		"#!/bin/sh\nexit 3":                              "priv/policy/x: exit status 3",
		"#!/bin/sh\nkill -9 $$":                          "priv/policy/x: signal: killed",
		"#!/bin/sh\nsleep 600 &":                         "<nil>",
		"#!/bin/sh\nprintf '%100000s' | tr ' ' y; false": "priv/policy/x: " + strings.Repeat("y", maxOutput),
	} {
		if got := fmt.Sprint(Run(t.Context(), []Check{{"x", []byte(program)}}, change)); got != want {
			t.Errorf("%q: got %q, want %q", program, got, want)
		}
	}
	if err := Run(t.Context(), []Check{{"x", []byte("#!/no/such/interpreter\n")}}, change); err == nil {
		t.Error("a check that cannot run has accepted the transaction")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := Run(ctx, []Check{{"x", []byte("#!/bin/sh\nsleep 600")}}, change); !strings.Contains(fmt.Sprint(err), "exceeded the time limit") {
		t.Errorf("a check that hangs: got %v, want the time limit", err)
	}
}

func TestNoCheckBlocksItsOwnRemoval(t *testing.T) {
	never := []byte("#!/bin/sh\necho no; exit 1")
	checks := []Check{{"a", never}, {"b", never}}
	for want, files := range map[string]map[string][]byte{
		"<nil>":             {Dir + "/a": nil},
		"priv/policy/b: no": {Dir + "/a": nil, "storage.cfg": {}},
	} {
		if got := fmt.Sprint(Run(t.Context(), checks, Transaction{After: t.TempDir(), Files: files})); got != want {
			t.Errorf("%q: got %q, want %q", files, got, want)
		}
	}
}

func TestTheExampleRequiresABackupJob(t *testing.T) {
	program, err := os.ReadFile("../../contrib/examples/require-backup")
	if err != nil {
		t.Fatal(err)
	}
	const old, added, job = "nodes/n1/qemu-server/100.conf", "nodes/n1/qemu-server/101.conf", "vzdump: nightly\n\tschedule daily\n"
	for jobs, isCovered := range map[string]bool{
		"":                                        false,
		job + "\tvmid 102,101\n":                  true,
		job + "\tvmid 1011\n":                     false,
		job + "\tall 1\n":                         true,
		job + "\tall 1\n\texclude 101\n":          false,
		job + "\tall 1\n\tenabled 0\n":            false,
		job + "\tall 1\n\tnode n2\n":              false,
		job + "\tpool web\n":                      true,
		job + "\tvmid 9\n\npull: p\n\tvmid 101\n": false,
	} {
		err := Run(t.Context(), []Check{{"backup", program}}, Transaction{
			Changes: "A " + added + "\n", Files: map[string][]byte{added: {}}, Before: treeOf(t, map[string]string{old: "memory: 32\n"}),
			After: treeOf(t, map[string]string{
				old: "memory: 32\n", added: "memory: 32\n", "nodes/n1/qemu-server/900.conf": "template: 1\n", "jobs.cfg": jobs, "user.cfg": "pool:web::101::\n",
			}),
		})
		want := map[bool]string{true: "<nil>", false: "priv/policy/backup: VM 101 has no backup job; add it to a job in jobs.cfg"}[isCovered]
		if got := fmt.Sprint(err); got != want {
			t.Errorf("%q: got %q, want %q", jobs, got, want)
		}
	}
}
