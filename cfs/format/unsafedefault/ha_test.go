package unsafedefault

import (
	"fmt"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

// expectObjects compares the objects of a kind that a tree has with those wanted.
func expectObjects(t *testing.T, kind inherited.Kind, files map[string]string, want ...string) {
	t.Helper()
	tree := fstest.MapFS{}
	for path, content := range files {
		tree[path] = &fstest.MapFile{Data: []byte(content)}
	}
	found, err := Find(view.New(tree), func(d *Default) bool { return d.Kind == kind })
	var got []string
	for _, f := range found {
		got = append(got, f.Object)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestPathsOfHAGuestsAreFound(t *testing.T) {
	expectObjects(t, inherited.HALocalPath, map[string]string{
		"ha/resources.cfg":              "vm: 100\n\nct: 101\n\tstate ignored\n",
		"nodes/n1/qemu-server/100.conf": "ide2: /x.iso,media=cdrom\nscsi0: local:100/vm-100-disk-0.raw\nscsi1: /dev/sdb\nscsi2: /dev/sdc,shared=1\n",
		"nodes/n1/lxc/101.conf":         "mp0: /srv,mp=/srv\n",
		"nodes/n1/lxc/102.conf":         "mp0: /srv,mp=/srv\n",
	}, "100/scsi1", "101/mp0")
}

func TestOnlyTheCopiesOfNeglectedJobsAreFound(t *testing.T) {
	fresh := time.Now().Truncate(time.Second).UTC()
	expectObjects(t, inherited.HAOldCopy, map[string]string{
		"ha/resources.cfg":              "vm: 100\n",
		"nodes/n1/qemu-server/100.conf": "",
		"replication.cfg": "local: 100-0\n\ttarget n2\n\nlocal: 100-1\n\ttarget n3\n\nlocal: 100-2\n\ttarget n4\n\tdisable\n\n" +
			"local: 100-3\n\ttarget n5\n\tmax-age 5\n",
		"priv/replication/100": fmt.Sprintf(`{"copies":{"n2":{"job":"100-0","time":%d},"n3":{"job":"100-1","time":1000000000},`+
			`"n4":{"job":"100-2","time":%d},"n5":{"job":"100-3","time":1}}}`, fresh.Unix()-60, fresh.Unix()),
	}, "100/copy-of-2001-09-09T01:46:40Z", "100/copy-of-"+fresh.Format(time.RFC3339))
}

func TestRulesThatZeroDisablesAreFound(t *testing.T) {
	expectObjects(t, inherited.HARuleDisableZero, map[string]string{
		"ha/rules.cfg": "node-affinity: a\n\tdisable 0\n\nnode-affinity: b\n\tdisable 1\n\nnode-affinity: c\n\tdisable\n\nnode-affinity: d\n\tdisable no\n",
	}, "a", "d")
}

func TestRemoteJobsWithoutUnreachableAreFound(t *testing.T) {
	expectObjects(t, inherited.RemoteJobStarts, map[string]string{
		"remote-replication.cfg": "guest: 100\n\tremote dr\n\nguest: 101\n\tremote dr\n\tunreachable start\n",
	}, "100")
}
