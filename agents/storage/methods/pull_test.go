package methods

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/jobs"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/cfs/layout/pvefs"
)

// fourNodes returns the tree of a cluster with two datastores that are not shared, and a backup server.
func fourNodes(t *testing.T) string {
	tree := t.TempDir()
	for name, text := range map[string]string{
		".members": `{"nodename":"n2","version":1,"cluster":{"name":"c","version":1,"nodes":4,"quorate":1},"nodelist":{` +
			`"n1":{"id":1,"online":1,"ip":"192.0.2.1"},"n2":{"id":2,"online":1,"ip":"192.0.2.2"},"n3":{"id":3,"online":1,"ip":"192.0.2.3"},"n4":{"id":4,"online":0}}}`,
		storage.File: "datastore: usb\n\tpath /mnt/usb\n\tnodes n2,n3,n4\n\ndatastore: tray\n\tpath /mnt/tray\n\tnodes n3\n\npbs: away\n\tserver 192.0.2.9\n\tdatastore d\n",
	} {
		if err := os.WriteFile(filepath.Join(tree, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

func TestAJobCoversTheBackupsOfAllNodesOrHasAWarning(t *testing.T) {
	tree := pvefs.At(fourNodes(t))
	for _, c := range []struct {
		kind     func(storage.Catalog) jobs.Kind
		values   map[string][]string
		nodes    string
		warnings int
	}{
		{VerifyJobs, map[string][]string{"storage": {"usb"}}, "n2 n3", 0},
		{VerifyJobs, map[string][]string{"storage": {"usb"}, "node": {"n3"}}, "n3", 0},
		{PullJobs, map[string][]string{"storage": {"away"}, "from": {"usb"}}, "n2 n3", 0},
		{PullJobs, map[string][]string{"storage": {"usb"}, "from": {"away"}}, "n2", 0},
		{PullJobs, map[string][]string{"storage": {"tray"}, "from": {"usb"}}, "n3", 1},
		{PruneJobs, map[string][]string{"storage": {"away"}}, "n1", 0},
		{PruneJobs, map[string][]string{"storage": {"usb"}}, "n2", 1},
		{PruneJobs, map[string][]string{"storage": {"usb"}, "node": {"n3"}}, "n3", 0},
		{PruneJobs, map[string][]string{"storage": {"usb"}, "enabled": {"0"}}, "n2", 0},
	} {
		job := jobs.Job{ID: "a", Values: c.values}
		nodes := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(node string) bool {
			r, err := c.kind(storage.Catalog{Tree: tree, Node: node}).Request(job)
			return r == nil || err != nil
		})
		if got := strings.Join(nodes, " "); got != c.nodes {
			t.Errorf("%v: got tasks on %q, want %q", c.values, got, c.nodes)
		}
		lines, err := c.kind(storage.Catalog{Tree: tree, Node: "n2"}).Remarks([]jobs.Job{job})
		if err != nil || len(lines) != c.warnings || len(lines) > 0 && !strings.HasSuffix(lines[0].Value, "each of n2, n3, n4") {
			t.Errorf("%v: got %v and %v, want %d warnings that name the storage's nodes", c.values, lines, err, c.warnings)
		}
	}
}

// TestOneNodeCopies: the first of those that answer and have both storages, or the one that
// the job names.
func TestOneNodeCopies(t *testing.T) {
	tree := pvefs.At(fourNodes(t))
	job := func(node string) jobs.Job {
		j := jobs.Job{Type: "pull", ID: "a", Values: map[string][]string{"storage": {"usb"}, "from": {"away"}, "vmid": {"100,101"}}}
		if node != "" {
			j.Values["node"] = []string{node}
		}
		return j
	}
	for _, c := range []struct {
		node, named string
		does        bool
	}{{"n1", "", false}, {"n2", "", true}, {"n3", "", false}, {"n3", "n3", true}, {"n2", "n3", false}, {"n1", "n1", false}} {
		r, err := PullJobs(storage.Catalog{Tree: tree, Node: c.node}).Request(job(c.named))
		if err != nil || (r != nil) != c.does || r != nil && (r.ID != "usb" || r.Params["from"] != "away" || r.Params["vmid"] != "100,101") {
			t.Errorf("%+v: %+v, %v", c, r, err)
		}
	}
}

func TestCopiesThatTheTargetsKeyCannotRestore(t *testing.T) {
	for _, c := range []struct {
		target, key         string
		isRefused, doesWarn bool
	}{
		{"s3", "aa", false, false}, {"s3", "bb", true, false}, {"s3", "", true, false},
		{"datastore", "aa", false, false}, {"datastore", "bb", false, true}, {"pbs", "bb", false, true}, {"pbs", "", false, false},
	} {
		warned := false
		err := keyCheck(c.target, "aa", func(string, ...any) { warned = true })(datastore.Snapshot{}, c.key)
		if (err != nil) != c.isRefused || warned != c.doesWarn {
			t.Errorf("%+v: got the error %v, and warned is %t", c, err, warned)
		}
	}
}
