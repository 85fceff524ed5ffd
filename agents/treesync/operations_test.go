package treesync

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"etcpve/cfs/format/maintenance"
)

const (
	drain, policy = "drain: n2\n\tcomment new disk\n\n", "policy: gpu\n\ton-drain block\n"
	otherPolicy   = "policy: gpu\n\ton-drain shutdown\n"
)

func TestACopyEndsNoOperationThatItHasNotBegun(t *testing.T) {
	const none, unchanged = "none", ""
	filesWith := func(content string) Files {
		if content == none {
			return Files{"jobs.cfg": []byte("\n")}
		}
		return Files{maintenance.File: []byte(content), "jobs.cfg": []byte("\n")}
	}
	for name, c := range map[string]struct{ tree, base, source, want string }{
		"the same policies":           {tree: drain + policy, source: policy, want: unchanged},
		"another policy":              {tree: drain + policy, source: otherPolicy, want: otherPolicy + "\n" + drain},
		"the file is pruned":          {tree: drain + policy, source: none, want: drain},
		"a commit removes the file":   {tree: drain + policy, base: policy, source: none, want: drain},
		"a commit begins a drain":     {tree: policy, base: policy, source: drain + policy, want: drain + policy},
		"a commit ends its drain":     {tree: drain + policy, base: drain + policy, source: policy, want: policy},
		"a commit begins an update":   {tree: "update: a\n", base: none, source: "update: b\n", want: "update: b\n"},
		"the source has a new update": {tree: "update: a\n", source: "update: b\n", want: "update: b\n"},
	} {
		o := Options{Prune: c.base == ""}
		if c.base != "" {
			o.Base = filesWith(c.base)
		}
		changes, err := Changes(treeOf(texts{maintenance.File: c.tree, "jobs.cfg": "\n"}), filesWith(c.source), o)
		if got := describe(changes)[maintenance.File]; err != nil || strings.TrimSpace(got) != strings.TrimSpace(c.want) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestOperationsAreNotExported(t *testing.T) {
	for content, want := range map[string]Files{drain + "update: a\n": {}, policy + "\n" + drain: {maintenance.File: []byte(policy)}} {
		got, err := Export(treeOf(texts{maintenance.File: content}))
		if err != nil || !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("%q: got %q, %v; want %q", content, got, err, want)
		}
	}
}

func TestAPushedPolicyKeepsTheOperationsOfEachSideApart(t *testing.T) {
	changes, err := LocalChanges(treeOf(texts{maintenance.File: "drain: n1\n\n" + otherPolicy}), Files{maintenance.File: []byte(drain + policy)})
	if got, want := describe(changes)[maintenance.File], otherPolicy+"\n"+drain; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
