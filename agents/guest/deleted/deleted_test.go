package deleted

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/rules/quota"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/dir"
)

// add stores an entry of guest vmid that is a number of days old.
func add(t *testing.T, tree pvefs.Tree, vmid uint32, days int, e trash.Entry, config string) {
	t.Helper()
	e.Guest, e.Time, e.State = layout.Guest{VMID: vmid, Node: "n1", Kind: layout.QEMU}, time.Now().AddDate(0, 0, -days), trash.Stored
	if _, err := trash.Dir(t.Context(), tree).Add(e, []byte(config), nil); err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, tree pvefs.Tree, name, text string) {
	t.Helper()
	if err := tree.Save(name, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

// newTree returns a directory like the tree of the single node n1, without guests.
func newTree(t *testing.T) string {
	t.Helper()
	tree := pvefs.At(t.TempDir())
	guestlist.WriteSingleNode(t, tree)
	return tree.Dir()
}

// planned returns the verbs of the agent's plan, each with its VMID.
func planned(t *testing.T, tree pvefs.Tree, key string) string {
	t.Helper()
	a := New(Agent{Tree: tree, Node: "n1", Log: slog.New(slog.DiscardHandler)})
	d, e1 := a.Desired(trash.Dir(t.Context(), tree).View, key)
	o, e2 := a.Observe(t.Context(), key, d)
	if err := errors.Join(e1, e2); err != nil {
		t.Fatal(err)
	}
	var steps []string
	for _, action := range a.Plan(d, o) {
		steps = append(steps, fmt.Sprint(action.Verb, " ", action.Entry.VMID))
	}
	return strings.Join(steps, ", ")
}

func TestOnlyWhatWasDestroyedExpires(t *testing.T) {
	tree := pvefs.At(newTree(t))
	add(t, tree, 100, 8, trash.Entry{Reason: trash.Removed}, "")
	add(t, tree, 101, 6, trash.Entry{Reason: trash.Destroyed}, "")
	add(t, tree, 102, 8, trash.Entry{Reason: trash.Destroyed}, "")
	if got := planned(t, tree, "102"); got != "" {
		t.Errorf("without trash-days the plan is %q", got)
	}
	put(t, tree, "datacenter.cfg", "trash-days: 7\n")
	for key, want := range map[string]string{"100": "", "101": "", "102": "empty 102"} {
		if got := planned(t, tree, key); got != want {
			t.Errorf("%s: the plan is %q, want %q", key, got, want)
		}
	}
}

func TestALargeTrashWarnsAndThenShrinks(t *testing.T) {
	tree := pvefs.At(newTree(t))
	for i, want := range []string{"", "", "warn 0", "warn 0", "warn 0, shrink 100"} {
		add(t, tree, uint32(100+i), 10-i, trash.Entry{Reason: trash.Removed}, strings.Repeat("#", 900<<10))
		if got := planned(t, tree, usageKey); got != want {
			t.Errorf("with %d entries the plan is %q, want %q", i+1, got, want)
		}
	}
}

// onPaths are all privileges on some paths, and none elsewhere.
type onPaths []string

func (p onPaths) Check(_ method.Caller, path string, _ ...string) error {
	if !slices.Contains(p, path) {
		return errors.New("denied")
	}
	return nil
}

func (p onPaths) CheckAny(c method.Caller, path string, _ ...string) error { return p.Check(c, path) }

func TestRightsOnAVMIDDoNotReachItsEarlierGuest(t *testing.T) {
	tree := pvefs.At(newTree(t))
	const volume = "sh:100/vm-100-disk-0.raw"
	put(t, tree, "storage.cfg", "dir: sh\n\tpath "+t.TempDir()+"\n\tcontent images\n")
	put(t, tree, "user.cfg", "user:ann@pve:1:0::::::\ngroup:guests:ann@pve::\n")
	add(t, tree, 100, 0, trash.Entry{Reason: trash.Removed, Volumes: []string{volume}}, "")
	add(t, tree, 101, 0, trash.Entry{Reason: trash.Removed, Memberships: []trash.Membership{{File: "user.cfg", Key: "acl", Owner: "@guests", Value: "NoAccess", Text: "1"}}}, "")
	catalog := storage.Catalog{Tree: tree, Node: "n1", Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}}
	d := Domain{Storages: catalog}
	call := func(paths ...string) *method.Call {
		return &method.Call{Caller: method.Caller{User: "ann@pve"}, Rights: onPaths(paths), Values: map[string]string{"vmid": "100"}}
	}
	for _, m := range Table(d)[1:] {
		if m.Refuse(call("/vms/100")) == nil {
			t.Errorf("%s needs rights on the VMID only", m.At)
		}
	}
	answer, err := d.list(t.Context(), call("/vms/100"))
	if listed, _ := answer.([]method.Record); err != nil || len(listed) > 0 {
		t.Errorf("with rights on the VMID only, the list is %v, %v", answer, err)
	}
	answer, err = d.list(t.Context(), call("/", "/vms", "/vms/100", "/vms/101"))
	if listed, _ := answer.([]method.Record); err != nil || len(listed) != 1 || listed[0]["volumes"] != volume {
		t.Errorf("the list is %v, %v; want guest 100 only", answer, err)
	}
	for name, want := range map[string]uint32{volume: 0, "sh:100/vm-100-disk-1.raw": 100} {
		at, err := catalog.Locate(name)
		if got := at.ForAccess(func(string, string) bool { return false }).VMID; err != nil || got != want {
			t.Errorf("%s: rights on guest %d count, want %d (%v)", name, got, want, err)
		}
	}
}

func TestAPoolsUsersReachOnlyWhatCountsTowardItsQuota(t *testing.T) {
	tree := pvefs.At(newTree(t))
	if err := tree.MkdirAll(quota.LedgerDir); err != nil {
		t.Fatal(err)
	}
	for vmid, c := range map[uint32]struct {
		reason trash.Reason
		pool   string
	}{100: {trash.Destroyed, "web"}, 101: {trash.Removed, "web"}, 102: {trash.Destroyed, "web/test"}, 103: {trash.Destroyed, ""}} {
		volume := fmt.Sprintf("sh:%d/vm-%[1]d-disk-0.raw", vmid)
		add(t, tree, vmid, 0, trash.Entry{Reason: c.reason, Volumes: []string{volume}}, "")
		put(t, tree, quota.LedgerPath(vmid), fmt.Sprintf(`{"volumes":{%q:{"bytes":1,"pool":%q}}}`, volume, c.pool))
	}
	d := Domain{Storages: storage.Catalog{Tree: tree, Node: "n1"}}
	call := func(vmid, pool string) *method.Call {
		return &method.Call{Caller: method.Caller{User: "ann@pve"}, Rights: onPaths{"/pool/web"}, Values: map[string]string{"vmid": vmid, "pool": pool}}
	}
	for _, m := range Table(d) {
		for pool, want := range map[string]bool{"web": !strings.HasPrefix(m.At, "POST"), "other": false, "": strings.HasPrefix(m.At, "GET")} {
			c := call("100", pool)
			if m.Keys["pool"] == nil { // the API refuses a parameter that the method lacks
				delete(c.Values, "pool")
			}
			if may := m.Refuse(c) == nil; may != want {
				t.Errorf("%s with the pool %q is allowed: %v, want %v", m.At, pool, may, want)
			}
		}
	}
	answer, err := d.list(t.Context(), call("", "web"))
	if listed, _ := answer.([]method.Record); err != nil || len(listed) != 1 || listed[0]["vmid"] != int64(100) {
		t.Errorf("the list is %v, %v; want guest 100 only", answer, err)
	}
	for vmid, want := range map[string]bool{"100": true, "101": false, "102": false, "103": false} {
		if _, err := d.chosen(trash.Dir(t.Context(), tree), call(vmid, "web")); (err == nil) != want {
			t.Errorf("the entry of guest %s: got %v, want it to be reached: %v", vmid, err, want)
		}
	}
}

func TestWhoeverRemovedAGuestReachesItsEntry(t *testing.T) {
	tree := pvefs.At(newTree(t))
	put(t, tree, "user.cfg", "user:ann@pve:1:0::::::\n")
	inPool := func(name string) []trash.Membership {
		return []trash.Membership{{File: "user.cfg", Key: "pool", Owner: name}}
	}
	cases := map[uint32]struct {
		entry trash.Entry
		want  bool
	}{
		100: {trash.Entry{Reason: trash.Destroyed, User: "ann@pve", Memberships: inPool("web")}, true},
		101: {trash.Entry{Reason: trash.Destroyed, User: "ann@pve!ci", Memberships: inPool("web")}, true},
		102: {trash.Entry{Reason: trash.Destroyed, User: "ann@pve", Memberships: []trash.Membership{{File: "user.cfg", Key: "acl", Owner: "ann@pve", Value: "PVEVMAdmin", Text: "1"}}}, true},
		103: {trash.Entry{Reason: trash.Destroyed, User: "bob@pve", Memberships: inPool("web")}, false},
		104: {trash.Entry{Reason: trash.Destroyed, User: "ann@pve", Memberships: inPool("lost")}, false},
		105: {trash.Entry{Reason: trash.Removed, User: "ann@pve", Memberships: inPool("web")}, false},
	}
	d := Domain{Storages: storage.Catalog{Tree: tree, Node: "n1"}}
	for vmid, c := range cases {
		add(t, tree, vmid, 0, c.entry, "name: web\n")
		call := &method.Call{Caller: method.Caller{User: "ann@pve"}, Rights: onPaths{"/pool/web"}, Values: map[string]string{"vmid": fmt.Sprint(vmid)}}
		answer, err := d.list(t.Context(), call)
		isListed := slices.ContainsFunc(answer.([]method.Record), func(r method.Record) bool { return r["vmid"] == int64(vmid) && r["memberships"] == nil })
		if mayChange := d.authorizeChange(call) == nil; err != nil || isListed != c.want || mayChange != c.want {
			t.Errorf("guest %d: listed %v, may be changed %v (%v); want %v", vmid, isListed, mayChange, err, c.want)
		}
	}
}

func TestAnEntryNamesWhatItsRestoreWouldLack(t *testing.T) {
	tree := pvefs.At(newTree(t))
	const kept, freed = "sh:100/vm-100-disk-0.raw", "sh:100/vm-100-disk-1.raw"
	add(t, tree, 100, 8, trash.Entry{Reason: trash.Destroyed, Volumes: []string{kept}, Days: 7}, "scsi0: "+kept+"\nscsi1: "+freed+"\n")
	answer, err := Domain{Storages: storage.Catalog{Tree: tree, Node: "n1"}}.list(t.Context(), &method.Call{Rights: method.All{}})
	if listed, _ := answer.([]method.Record); err != nil || len(listed) != 1 || listed[0]["missing"] != freed {
		t.Errorf("the list is %v, %v; want %s to be missing", answer, err, freed)
	}
	if got := planned(t, tree, "100"); got != "empty 100" {
		t.Errorf("after the entry's own days the plan is %q", got)
	}
}

func TestAnEntrySaysThatItsVMIDIsTaken(t *testing.T) {
	tree := pvefs.At(newTree(t))
	add(t, tree, 100, 1, trash.Entry{Reason: trash.Destroyed}, "name: old\n")
	if err := os.MkdirAll(tree.Path("nodes/n1/qemu-server"), 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, tree, "nodes/n1/qemu-server/100.conf", "name: new\n")
	guestlist.WriteSingleNode(t, tree)
	answer, err := Domain{Storages: storage.Catalog{Tree: tree, Node: "n1"}}.list(t.Context(), &method.Call{Rights: method.All{}})
	if listed, _ := answer.([]method.Record); err != nil || len(listed) != 1 || listed[0]["vmid-taken"] != method.Flag(true) {
		t.Errorf("the list is %v, %v; want vmid-taken", answer, err)
	}
}

func TestSharedVolumesOfAFormerMemberAreKept(t *testing.T) {
	for nodes, wantKept := range map[string]bool{`"n1": {}, "n3": {}`: false, `"n3": {}`: true} {
		tree, shared := pvefs.At(newTree(t)), t.TempDir()
		disk := filepath.Join(shared, "images/100/vm-100-disk-0.raw")
		if err := errors.Join(os.MkdirAll(filepath.Dir(disk), 0o755), os.WriteFile(disk, make([]byte, 512), 0o600)); err != nil {
			t.Fatal(err)
		}
		put(t, tree, "storage.cfg", "dir: sh\n\tpath "+shared+"\n\tcontent images\n\tshared 1\n")
		put(t, tree, ".members", `{"nodename": "n3", "cluster": {"quorate": 1}, "nodelist": {`+nodes+`}}`)
		add(t, tree, 100, 1, trash.Entry{Reason: trash.Removed, Volumes: []string{"sh:100/vm-100-disk-0.raw"}}, "")
		catalog := storage.Catalog{Tree: tree, Node: "n3", Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}}
		hasWarned := false
		log := new(task.Log).Beside("", func(line string) { hasWarned = hasWarned || strings.HasPrefix(line, "WARN: keeping volume") })
		if err := Tasks(catalog)[emptyType](t.Context(), task.Request{ID: "100"}, log); err != nil {
			t.Fatal(err)
		}
		if hasWarned != wantKept {
			t.Errorf("with the members %s: got a warning: %t, want %t", nodes, hasWarned, wantKept)
		}
		if _, err := os.Stat(disk); (err == nil) != wantKept {
			t.Errorf("with the members %s: the disk of n1's guest: %v; want kept %t", nodes, err, wantKept)
		}
	}
}

func TestAVolumeStaysInTheTrashWhileItsGuestIsOnAnotherNode(t *testing.T) {
	tree := pvefs.At(newTree(t))
	put(t, tree, "storage.cfg", "dir: own\n\tpath "+t.TempDir()+"\n\tcontent images\n")
	if err := os.MkdirAll(tree.Path("nodes/n2/qemu-server"), 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, tree, "nodes/n2/qemu-server/100.conf", "memory: 16\n")
	put(t, tree, ".vmlist", `{"version": 1, "ids": {"100": {"node": "n2", "type": "qemu", "version": 1}}}`)
	add(t, tree, 100, 0, trash.Entry{Reason: trash.VolumeRemoved, Volumes: []string{"own:100/vm-100-disk-0.raw"}}, "")
	d := Domain{Storages: storage.Catalog{Tree: tree, Node: "n2", Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}}}
	err := d.restore(t.Context(), &method.Call{Caller: method.Administrator, Values: map[string]string{"vmid": "100"}})
	if err == nil || !strings.Contains(err.Error(), "migrate the guest to n1 first") {
		t.Errorf("got the error %v, want the advice to migrate", err)
	}
	if _, err := choose(trash.Dir(t.Context(), tree), 100, "", ""); err != nil {
		t.Errorf("the entry is gone: %v", err)
	}
}
