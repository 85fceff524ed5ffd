package gitops

import (
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/rest/resttest"
)

func TestMethodsEditTheSettingsAndTheCredentials(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(Methods(tree.Dir))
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
		if _, err := os.Stat(filepath.Join(tree.Dir, name)); !os.IsNotExist(err) {
			t.Errorf("%s: got %v, want it removed", name, err)
		}
	}
}
