package gitops

import (
	"errors"
	"os"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/schema"
)

func TestMethodsEditTheSettingsAndTheCredentials(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve((&Agent{Tree: tree.Mount}).Methods())
	const denied = `null,"message":"Permission check failed`
	s.WantInPerson([][3]string{
		{"GET /etcpve/gitops", `{}`, denied},
		{"PUT /etcpve/gitops url=/srv/cluster.git&mode=plan&token=secret&known-hosts=a%0Ab", `null}`, denied},
		{"PUT /etcpve/gitops delete=url&token=other", `null,"message":"gitops.cfg: the required key 'url' is missing"`, ""},
		{"PUT /etcpve/gitops branch=refs/tags/v1&local-changes=push", `null,"message":"gitops.cfg: local changes cannot be pushed to a tag"`, ""},
		{"PUT /etcpve/gitops interval=5&delete=mode", `null}`, ""},
		{"GET /etcpve/gitops", `{"interval":5,"known-hosts":"a\nb\n","url":"/srv/cluster.git"}`, ""},
	})
	for name, want := range map[string]string{"gitops.cfg": "url: /srv/cluster.git\ninterval: 5\n", "priv/gitops/token": "secret\n"} {
		if got := tree.Read(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	s.WantInPerson([][3]string{{"DELETE /etcpve/gitops", `null}`, denied}, {"DELETE /etcpve/gitops", `null}`, ""}})
	for _, name := range []string{"gitops.cfg", "priv/gitops/token"} {
		if _, err := os.Stat(tree.Mount.Path(name)); !os.IsNotExist(err) {
			t.Errorf("%s: got %v, want it removed", name, err)
		}
	}
}

func TestOnlyThePlanThatWasReadIsApplied(t *testing.T) {
	s := newSite(t)
	s.configure("mode: plan\n")
	follow := func(commit string) error {
		_, err := method.Use(t.Context(), s.Methods(), "POST", "/etcpve/gitops/follow",
			&method.Call{Caller: method.Administrator, Rights: method.All{}, Values: schema.Values{"commit": commit}})
		return err
	}
	seen := s.push(vm100, "memory: 16\n")
	s.sync()
	unseen := s.push(vm101, "memory: 32\n") // the status still shows the plan of the first
	if err := follow(seen); err == nil || !strings.Contains(err.Error(), short(unseen)) {
		t.Fatalf("got %v, want a refusal that names the new commit", err)
	}
	if status := s.sync(); !strings.Contains(status, "create "+vm101) {
		t.Errorf("got the status\n%swant the plan of the new commit", status)
	}
	s.has(vm100, "", vm101, "")
	s.must(follow(unseen))
	s.syncs("applied")
	s.has(vm100, "memory: 16\n", vm101, "memory: 32\n")

	s.Node = "n2"
	if err := follow(unseen); !errors.Is(err, method.ErrElsewhere) {
		t.Errorf("on a node that does not follow the repository: got %v, want the call passed on", err)
	}
}
