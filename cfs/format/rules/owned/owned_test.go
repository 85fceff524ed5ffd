package owned

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func TestALockStaysWhileItsTaskRuns(t *testing.T) {
	for _, c := range []struct {
		lock, node, task, content string
		stays                     bool
	}{
		{"snapshot", "n1", "qmsnapshot:100", "", true},
		{"snapshot", "n1", "qmsnapshot:100", "status: OK\n", false},
		{"snapshot", "n1", "qmsnapshot:101", "", false},
		{"snapshot", "n1", "vncproxy:100", "", false},
		{"snapshot", "n1", "qmmove:100", "guest-lock: 100=waiting\n", false},
		{"snapshot", "n1", "qmsnapshot:100", "guest-lock: 100=revoked\n", false},
		{"snapshot", "n1", "qmsnapshot:100", "guest-lock: 100=waiting\nguest-lock: 100=exclusive\n", true},
		{"backup", "n1", "vzdump:", "guest-lock: 100=backup\n", true},
		{"backup", "n1", "vzdump:", "guest-lock: 100=released\nguest-lock: 1000=backup\nguest: qemu 1000\n", false},
		{"backup", "n1", "vzdump:", "guest: qemu 100\n", true}, // of an older release
		{"backup", "n2", "vzdump:", "guest: qemu 101\n", false},
		{"create", "n2", "qmtunnel:100", "", true},
		{"create", "n1", "copyrestore:900", "newid: 100\n", true},
		{"create", "n1", "standbytest:900", "newid: 100\n", true},
		{"migrate", "n1", "qmrenumber:900", "newid: 100\n", true},
		{"migrate", "n2", "qmigrate:100", "", true},
		{"clone", "n2", "qmclone:900", "newid: 100\n", true},
		{"clone", "n2", "qmclone:900", "newid: 101\n", false},
	} {
		task := "nodes/" + c.node + "/tasks/UPID:" + c.node + ":00000001:00000001:6B3052D0:" + c.task + ":root@pam:"
		tree := Tree{View: view.New(fstest.MapFS{task: {Data: []byte(c.content)}})}
		if got, _ := tree.Keep("nodes/n1/qemu-server/100.conf", "lock: "+c.lock+"\nmemory: 32\n", "memory: 64\n"); strings.Contains(got, "lock") != c.stays {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTheWarningAboutAKeptKeyOutlastsLaterSaves(t *testing.T) {
	const path, template = "nodes/n1/qemu-server/100.conf", "scsi0: sa:100/base-100-disk-0.raw\ntemplate: 1\n"
	g, _ := layout.GuestOf(path)
	now := time.Unix(1e9, 0)
	_, kept := Tree{View: view.New(fstest.MapFS{})}.Keep(path, template, "scsi0: sa:100/base-100-disk-0.raw\n")
	first := inventoryfile.MergeKept(nil, append(kept, Kept{Text: "about the last save"}), parse(g, template), now)
	for _, c := range []struct {
		saved string
		after time.Duration
		want  int
	}{{"cores: 2\n" + template, time.Hour, 1}, {"template: 0\n", time.Hour, 0}, {template, 25 * time.Hour, 0}} {
		if got := inventoryfile.MergeKept(first, nil, parse(g, c.saved), now.Add(c.after)); len(got) != c.want {
			t.Errorf("%q after %s: got %v, want %d warnings", c.saved, c.after, got, c.want)
		}
	}
}

func TestAnOlderListOfAddressesOnlyRepairsADamagedOne(t *testing.T) {
	const older, newer, edited = `{"zones":{}}`, `{"zones":{"z1":{}}}`, `{"zones":{"z2":{}}}`
	tree := Tree{View: view.New(fstest.MapFS{}), History: func(string, int) [][]byte { return [][]byte{[]byte(older)} }}
	for _, c := range []struct{ current, saved, want string }{{newer, older, newer}, {newer, edited, edited}, {"{", older, older}} {
		if got, _ := tree.Keep("sdn/pve-ipam-state.json", c.current, c.saved); got != c.want {
			t.Errorf("%s over %s: got %s, want %s", c.saved, c.current, got, c.want)
		}
	}
}

func TestTheFileOfAnotherGuestIsSavedWithAWarning(t *testing.T) {
	const current = "name: new\nsmbios1: uuid=11111111-7d52-4c6e-9a55-0c5f1f6c2a11\n"
	for saved, warnings := range map[string]int{
		"name: old\nsmbios1: uuid=00000000-7d52-4c6e-9a55-0c5f1f6c2a11\n": 1,
		"name: old\nsmbios1: uuid=11111111-7d52-4c6e-9a55-0c5f1f6c2a11\n": 0,
		"name: new\nsmbios1: uuid=00000000-7d52-4c6e-9a55-0c5f1f6c2a11\n": 0,
	} {
		got, kept := Tree{View: view.New(fstest.MapFS{})}.Keep("nodes/n1/qemu-server/100.conf", current, saved)
		if got != saved || len(kept) != warnings {
			t.Errorf("%q: got %q with the notes %v, want it unchanged with %d", saved, got, kept, warnings)
		}
	}
}

func TestKeep(t *testing.T) {
	const (
		vm       = "nodes/n1/qemu-server/100.conf"
		snapped  = "memory: 32\nparent: one\n\n[one]\nmemory: 32\nsnaptime: 1\n"
		second   = "\n[two]\nparent: one\nsnaptime: 2\n"
		moved    = "scsi0: NEW,size=1G\nunused0: OLD\n"
		replaced = `{"replaced": {"OLD": "NEW"}}`
		backup   = "nodes/n1/tasks/UPID:n1:00000001:00000001:6B3052D0:vzdump::root@pam:"
		oldID    = "00000000-7d52-4c6e-9a55-0c5f1f6c2a11"
		newID    = "11111111-7d52-4c6e-9a55-0c5f1f6c2a11"
		reversed = "local: 100-0\n\tsource n1\n\ttarget n2\n"
	)
	spell := strings.NewReplacer("BASE", "sa:100/base-100-disk-0.raw", "OLD", "sa:100/vm-100-disk-0.raw", "NEW", "sb:100/vm-100-disk-0.raw").Replace
	for name, c := range map[string]struct{ path, record, task, current, saved, want, note string }{
		"a snapshot":             {current: snapped, saved: "memory: 64\n", want: "memory: 64\nparent: one\n\n[one]\nmemory: 32\nsnaptime: 1\n", note: "qm delsnapshot 100 one"},
		"a snapshot's setting":   {current: snapped, saved: strings.Replace(snapped, "32\nsnap", "64\nsnap", 1), note: "memory: the last save changed this only in the snapshot 'one'"},
		"a snapshot's memory":    {current: snapped + "vmstate: OLD\n", saved: snapped, want: snapped + "vmstate: OLD\n", note: "[one] vmstate"},
		"an earlier namesake":    {record: `{"deleted-snapshots": ["one 0"]}`, current: snapped, saved: strings.Replace(snapped, "time: 1", "time: 0", 1), want: snapped, note: "[one]"},
		"an earlier parent":      {current: strings.Replace(snapped, "one", "two", 1) + second, saved: snapped, want: strings.Replace(snapped, "one", "two", 1) + second, note: "[two]"},
		"another parent":         {current: snapped + second, saved: strings.Replace(snapped, "one", "two", 1) + second},
		"a snapshot's text":      {current: snapped, saved: strings.Replace(snapped, "]\n", "]\n#good\n", 1)},
		"a replacement in all":   {current: snapped, saved: strings.ReplaceAll(snapped, "32", "64")},
		"a renamed snapshot":     {current: snapped, saved: strings.ReplaceAll(snapped, "one", "two")},
		"an incomplete snapshot": {current: "memory: 32\n\n[one]\nsnapstate: prepare\n", saved: "memory: 32\n"},
		"a deleted snapshot":     {record: `{"deleted-snapshots": ["one 1"]}`, current: "memory: 32\n", saved: snapped, want: "memory: 32\n", note: "it has been deleted"},
		"a section by hand":      {current: "memory: 32\n\n[one]\nmemory: 16\n", saved: "memory: 32\n"},
		"a section put back":     {current: "memory: 32\n", saved: snapped},
		"the parent":             {current: snapped, saved: strings.Replace(snapped, "parent: one\n", "", 1), want: snapped, note: "parent:"},

		"a template":       {current: "scsi0: BASE\ntemplate: 1\n", saved: "scsi0: BASE\n", want: "scsi0: BASE\ntemplate: 1\n", note: "template: 0"},
		"no template":      {current: "scsi0: BASE\ntemplate: 1\n", saved: "scsi0: BASE\ntemplate: 0\n"},
		"a linked clone":   {current: "scsi0: BASE/101/vm-101-disk-0.qcow2\ntemplate: 1\n", saved: "scsi0: BASE/101/vm-101-disk-0.qcow2\n"},
		"saved memory":     {current: "lock: suspended\nmemory: 32\nvmstate: OLD\n", saved: "memory: 32\n", want: "lock: suspended\nmemory: 32\nvmstate: OLD\n", note: "'qm start 100' resumes it"},
		"a removed lock":   {task: "type: vzdump\nguest: qemu 100\nstatus: OK\n", current: "lock: backup\nmemory: 32\n", saved: "memory: 32\n"},
		"a task's lock":    {task: "type: vzdump\nguest: qemu 100\n", current: "lock: backup\nmemory: 32\n", saved: "memory: 32\n", want: "lock: backup\nmemory: 32\n", note: "qm unlock 100"},
		"a lock and a key": {current: "lock: backup\nmemory: 32\n", saved: "memory: 64\n"},
		"the last lock":    {record: `{"last-lock": "backup"}`, current: "memory: 32\n", saved: "lock: backup\nmemory: 64\n", want: "memory: 64\n", note: "left out"},
		"another lock":     {record: `{"last-lock": "backup"}`, current: "memory: 32\n", saved: "lock: migrate\nmemory: 32\n"},
		"resumed memory": {record: `{"last-lock": "backup", "resumed-memory": ["OLD"]}`, current: "memory: 32\n",
			saved: "lock: suspended\nmemory: 32\nrunningcpu: kvm64\nvmstate: OLD\n", want: "memory: 32\n", note: "resumed"},

		"a moved disk":                     {record: replaced, current: moved, saved: "scsi0: OLD,format=raw,size=2G\n", want: "scsi0: NEW,size=2G\n", note: "qm set 100 --scsi0 OLD"},
		"a moved disk, new key":            {record: replaced, current: moved, saved: "virtio0: OLD\n", want: "virtio0: NEW\n", note: "virtio0"},
		"a disk moved by 27571de9":         {record: `{"made": {"scsi0 sa": "NEW"}}`, current: moved, saved: "scsi0: OLD\n", want: "scsi0: NEW\n", note: "scsi0"},
		"the old disk on purpose":          {record: replaced, current: moved, saved: "scsi0: OLD\nunused0: NEW\n"},
		"a disk from before a rollback":    {record: `{"replaced": {"OLD": "NEW"}, "reattached": ["NEW"]}`, current: moved, saved: "scsi0: OLD\nunused0: NEW\n", want: "scsi0: NEW\n", note: "scsi0"},
		"an earlier vmgenid":               {record: `{"earlier-vmgenids": ["` + oldID + `"]}`, current: "vmgenid: " + newID + "\n", saved: "vmgenid: " + oldID + "\n", want: "vmgenid: " + newID + "\n", note: "rollback"},
		"another vmgenid":                  {current: "vmgenid: " + newID + "\n", saved: "vmgenid: " + oldID + "\n"},
		"both disks":                       {record: replaced, current: moved, saved: "scsi0: OLD\nscsi1: NEW\n"},
		"a disk that nothing has replaced": {current: moved, saved: "scsi0: OLD\n"},

		"a disk that was given away":    {record: `{"given-away": {"scsi0": 101}}`, current: "name: a\n", saved: "name: a\nscsi0: OLD\n", want: "name: a\n", note: "given to guest 101"},
		"the request for that disk":     {record: `{"given-away": {"scsi0": 101}}`, current: "sockets: 2\n", saved: "scsi0: sa:8\nsockets: 2\n", want: "sockets: 2\n", note: "qm set 100 --scsi0 sa:8"},
		"an unused volume in its place": {record: `{"given-away": {"scsi0": 101}}`, current: "unused0: OLD\n", saved: "scsi0: OLD\n"},
		"a disk that was received":      {record: `{"received": ["scsi1"]}`, current: "name: a\nscsi1: NEW\n", saved: "name: a\n", want: "name: a\nscsi1: NEW\n", note: "qm set 100 --delete scsi1"},
		"that disk detached on purpose": {record: `{"received": ["scsi1"]}`, current: "scsi1: NEW\n", saved: "unused0: NEW\n"},
		"a converted EFI disk":          {current: "efidisk0: OLD,efitype=4m,size=528K\n", saved: "efidisk0: OLD,size=128K\n", want: "efidisk0: OLD,efitype=4m,size=528K\n", note: "efitype=4m"},
		"a moved and converted one":     {record: replaced, current: "efidisk0: NEW,efitype=4m\n", saved: "efidisk0: OLD,efitype=2m\n", want: "efidisk0: NEW,efitype=4m\n", note: "efitype=4m"},
		"another EFI disk":              {current: "efidisk0: NEW,efitype=4m\n", saved: "efidisk0: OLD\n"},

		"a reversed job": {path: replicationFile, current: reversed, saved: "local: 100-0\n\tsource n2\n\ttarget n1\n\trate 5\n", want: reversed + "\trate 5\n", note: "still replicates to n2"},
		"two jobs that have exchanged their targets": {path: replicationFile, current: "local: 100-0\n\ttarget n3\n\nlocal: 100-1\n\ttarget n2\n",
			saved: "local: 100-0\n\ttarget n2\n\nlocal: 100-1\n\ttarget n1\n", want: "local: 100-0\n\ttarget n3\n\nlocal: 100-1\n\ttarget n2\n", note: "still replicates to n3"},
		"another target": {path: replicationFile, current: reversed, saved: "local: 100-0\n\ttarget n3\n"},
	} {
		if c.path == "" {
			c.path = vm
		}
		if c.want == "" {
			c.want = c.saved
		}
		files := fstest.MapFS{vm: {}, "priv/inventory/100": {Data: []byte(spell(c.record))}}
		if c.task != "" {
			files[backup] = &fstest.MapFile{Data: []byte(c.task)}
		}
		tree := Tree{View: view.New(files)}
		got, kept := tree.Keep(c.path, spell(c.current), spell(c.saved))
		notes := ""
		for _, k := range kept {
			notes += k.Text + "\n"
		}
		if got != spell(c.want) || !strings.Contains(notes, spell(c.note)) || (notes == "") != (c.note == "") {
			t.Errorf("%s: got %q with the notes %q, want %q with %q", name, got, notes, spell(c.want), c.note)
		}
		if again, kept := tree.Keep(c.path, spell(c.current), got); again != got || kept != nil && got != spell(c.saved) {
			t.Errorf("%s: a second pass gives %q and keeps %v, want no change", name, again, kept)
		}
	}
}

func TestASaveKeepsTheUID(t *testing.T) {
	const (
		own, other = "uid=abcdefghij234567klmn", "uid=mfrggzdfmztwq2lknnwg"
		meta       = "meta: ctime=1,rtime=5," + own + "\n"
	)
	for _, c := range []struct {
		current, saved, want string
		warnings             int
	}{
		{meta, "memory: 64\n", "memory: 64\n" + meta, 0},
		{meta, "meta: ctime=2\n", "meta: ctime=2,rtime=5," + own + "\n", 0},
		{meta, "meta: ctime=1,rtime=9," + other + "\n", meta, 1},
		{"meta: ctime=1\n", "memory: 64\n", "memory: 64\n", 0},
		{"memory: 32\n", meta, meta, 0},
	} {
		for _, path := range []string{"nodes/n1/qemu-server/100.conf", "nodes/n1/lxc/100.conf"} {
			if got, kept := (Tree{View: view.New(fstest.MapFS{})}).Keep(path, c.current, c.saved); got != c.want || len(kept) != c.warnings {
				t.Errorf("%s: %q over %q: got %q and %v, want %q and %d warnings", path, c.saved, c.current, got, kept, c.want, c.warnings)
			}
		}
	}
}
