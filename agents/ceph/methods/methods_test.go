package methods

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// recorded answers with what Ceph 16 said of a cluster with three OSDs, the pool vm, a CephFS and the flag noscrub.
type recorded struct {
	mu      sync.Mutex
	answers map[string]json.RawMessage
	errors  map[string]error // by prefix; "" for all
	changes []string         // the commands that have no recorded answer
	records []string         // what is written to the key-value store, as KEY=VALUE
}

func (r *recorded) Run(_ context.Context, c client.Command) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := c.Prefix
	for _, key := range slices.Sorted(maps.Keys(c.Args)) {
		line += fmt.Sprint(" ", key, "=", c.Args[key])
	}
	if err := errors.Join(r.errors[""], r.errors[c.Prefix]); err != nil {
		return nil, err
	}
	if c.Prefix == "config-key set" {
		r.records = append(r.records, fmt.Sprint(c.Args["key"], "=", c.Args["val"]))
	} else if r.answers[line] == nil {
		r.changes = append(r.changes, line)
	}
	return r.answers[line], nil
}

// A fixture is a node with the task agent. The test plays the Ceph agent.
type fixture struct {
	*testing.T
	Options
	ceph    *recorded
	rights  method.Rights
	outcome cephcluster.Item // what the agent says of every section
	seen    string           // the file when it said so
}

const baseFile = "# ours\ncluster: ceph\n\nnode: n1\n\tservices mon,mgr,mds\n"

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, ceph: &recorded{errors: map[string]error{}}, rights: method.All{}, outcome: cephcluster.Item{State: cephcluster.Applied}}
	text, err := os.ReadFile("testdata/ceph-16.json")
	if err = errors.Join(err, json.Unmarshal(text, &f.ceph.answers)); err != nil {
		t.Fatal(err)
	}
	f.Options = Options{Tree: pvefs.At(t.TempDir()), Node: "n1", Logs: t.TempDir(), Ceph: f.ceph, Machine: &daemon.Machine{Root: t.TempDir(), RunDir: t.TempDir(), Runner: host.System{}}}
	f.write(f.Tree.Dir(), "ceph.conf", "[global]\n\tmon_host = 192.0.2.1\n\tosd pool default size = 3\n")
	f.write(f.Tree.Dir(), cephcluster.File, baseFile)
	f.write(f.Tree.Dir(), task.Dir(f.Node)+"/.keep", "")
	programs := t.TempDir()
	for _, name := range []string{"ceph-mon", "ceph-mgr", "ceph-mds", "ceph-osd"} {
		f.write(programs, name, "#!/bin/sh\necho 'ceph version 16.2.15 (618f44) pacific (stable)'\n")
	}
	t.Setenv("PATH", programs)
	agent, err := task.New(task.Options{Tree: f.Tree, Node: f.Node, LogDir: f.Logs, Handlers: Tasks(f.Options), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = agent.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return f
}

func (f *fixture) write(root, name, content string) {
	path := filepath.Join(root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), statefile.WriteUnsynced(path, []byte(content), 0o755)); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) file() string {
	content, _ := os.ReadFile(f.Tree.Path(cephcluster.File))
	return string(content)
}

// report is called when a task logs a line, and publishes the outcome for all sections.
func (f *fixture) report(line string) {
	if !strings.Contains(line, "waiting for the Ceph agent") {
		return
	}
	f.seen = f.file()
	document := "digest: " + layout.Digest(f.seen) + "\n"
	for line := range strings.Lines(f.seen) {
		item, isHeader := f.outcome, false
		if item.Type, item.Name, isHeader = strings.Cut(strings.TrimSpace(line), ": "); isHeader {
			item.Node = "n1"
			document += item.Line().Key + ": " + item.Line().Value + "\n"
		}
	}
	f.write(f.Tree.Dir(), ".status/"+cephcluster.File, document)
}

// call takes "VERB PATH?QUERY". A relative path is below /nodes/n1/ceph.
func (f *fixture) call(request string) (any, error) {
	verb, target, _ := strings.Cut(request, " ")
	path, query, _ := strings.Cut(target, "?")
	if !strings.HasPrefix(path, "/") {
		path = "/nodes/n1/ceph/" + path
	}
	c := &method.Call{Caller: method.Administrator, Rights: f.rights, Values: schema.Values{}, Line: f.report}
	values, _ := url.ParseQuery(query)
	for key := range values {
		c.Values[key] = values.Get(key)
	}
	_ = os.RemoveAll(f.Tree.Path(".status", cephcluster.File))
	return method.Use(f.Context(), Table(f.Options), verb, path, c)
}

// get returns an answer as a client decodes it.
func (f *fixture) get(path string) (value any, text string) {
	f.Helper()
	answer, err := f.call("GET " + path)
	encoded, e2 := method.AppendJSON(nil, method.Data(answer))
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.UseNumber()
	if err := errors.Join(err, e2, decoder.Decode(&value)); err != nil {
		f.Fatalf("GET %s: %v", path, err)
	}
	return value, string(encoded)
}

func (f *fixture) must(request string) {
	f.Helper()
	if _, err := f.call(request); err != nil {
		f.Fatalf("%s: %v", request, err)
	}
}

// refuses expects an error, and a file that is as before.
func (f *fixture) refuses(request, reason string) {
	f.Helper()
	before := f.file()
	if _, err := f.call(request); err == nil || !strings.Contains(fmt.Sprintf("%v %#v", err, err), reason) {
		f.Errorf("%s: got %v, want an error with %q", request, err, reason)
	}
	if got := f.file(); oneLine(got) != oneLine(before) {
		f.Errorf("%s: the file is\n%s\nwant it unchanged:\n%s", request, got, before)
	}
}

// oneLine joins the words of a file, with the keys of each section in alphabetical order.
func oneLine(text string) string {
	var words []string
	for section := range strings.SplitSeq(strings.ReplaceAll(text, "\n\t", "\t"), "\n") {
		lines := strings.Split(section, "\t")
		slices.Sort(lines[1:])
		words = append(words, strings.Fields(strings.Join(lines, " "))...)
	}
	return strings.Join(words, " ")
}

// expect compares what a content has beyond baseFile.
func (f *fixture) expect(content, want string) {
	f.Helper()
	if got := strings.TrimSpace(strings.TrimPrefix(oneLine(content), oneLine(baseFile))); got != want {
		f.Errorf("the file has %q, want %q", got, want)
	}
}

func TestAnswersHaveCephsFigures(t *testing.T) {
	f := newFixture(t)
	for path, wanted := range map[string][]string{
		"status":                   {`"status":"HEALTH_WARN"`, `"detail":[]`, `"num_up_osds":3`, `"mons":[{"rank":0,"name":"n1"`, `"active_name":"n1"`},
		"osd":                      {`"host":"n2","id":"1","in":1,"leaf":1,"name":"osd.1","osdtype":"bluestore"`, `"total_space":4294967296`, `"name":"n3","type":"host","version":"16.2.15"`},
		"osd/0/metadata":           {`"device":"block"`, `"size":4294967296`, `"version":"16.2.15 (pacific)"`},
		"mon":                      {`"host":"n1","name":"n1","quorum":1,"rank":0,"service":1,"state":"running"`},
		"mgr":                      {`"state":"active"`},
		"mds":                      {`"fs_name":"cephfs"`, `"state":"up:active"`},
		"fs":                       {`"data_pool":"cephfs_data"`},
		"pool":                     {`"crush_rule":0,"crush_rule_name":"replicated_rule"`, `"pool":2,"pool_name":"vm","size":3,"type":"replicated"`},
		"pool/vm/status":           {`"application":"rbd","crush_rule":"replicated_rule","fast_read":0,"hashpspool":1,"id":2`},
		"rules":                    {`[{"name":"replicated_rule"}]`},
		"/cluster/ceph/metadata":   {`"n1@n1":{`, `"version":{"parts":["16","2","15"],"str":"16.2.15"}`},
		"/cluster/ceph/flags":      {`"name":"noscrub","value":1`, `"name":"noout","value":0`},
		"pool/vm/status?verbose=1": {`"application_list":["rbd"]`, `"max_avail"`},

		"cfg/value?config-keys=global:osd-pool-default-size,osd:osd_max_backfills,mon:none": {`{"global":{"osd-pool-default-size":"3"},"osd":{"osd-max-backfills":"2"}}`},
	} {
		_, text := f.get(path)
		for _, want := range wanted {
			if !strings.Contains(text, want) {
				t.Errorf("GET %s: got %s, want it to contain %s", path, text, want)
			}
		}
	}
	if f.ceph.changes != nil {
		t.Errorf("reading sent %q", f.ceph.changes)
	}
}

func TestWhatCephDoesNotSayIsNotMadeUp(t *testing.T) {
	f := newFixture(t)
	f.ceph.answers["mgr stat"] = []byte(`{"available":false}`)
	if _, text := f.get("osd"); strings.Contains(text, "bytes_used") || !strings.Contains(text, `"status":"up"`) {
		t.Errorf("without a manager: got %s, want the OSDs without usage", text)
	}
	f.ceph.errors["osd safe-to-destroy"] = &client.Error{Errno: syscall.EBUSY, Message: "has 25 PGs"}
	if _, text := f.get("cmd-safety?service=osd&id=1&action=destroy"); text != `{"safe":0,"status":"has 25 PGs"}` {
		t.Errorf("got %s, want Ceph's refusal", text)
	}
	f.refuses("GET cmd-safety?service=osd&id=9&action=stop", "no such OSD")
	f.refuses("GET pool/none/status", "unrecognized pool")

	f.ceph.errors[""] = client.ErrNoAnswer
	if _, text := f.get("mon"); !strings.Contains(text, `"state":"unknown"`) {
		t.Errorf("without an answer: got %s, want the state unknown", text)
	}
	for _, request := range []string{"GET status", "GET pool", "GET /cluster/ceph/flags", "GET cmd-safety?service=mon&id=n1&action=stop", "DELETE pool/vm", "PUT /cluster/ceph/flags/noout?value=1"} {
		f.refuses(request, "no answer from Ceph")
	}
	if err := Purge(t.Context(), f.Options, false, false); !errors.Is(err, client.ErrNoAnswer) {
		t.Errorf("purge: got %v, want a refusal", err)
	}
	_ = os.Remove(f.Tree.Path("ceph.conf"))
	f.refuses("GET status", "not initialized")
	t.Setenv("PATH", "")
	f.refuses("GET status", "not installed")
}

// A node reports the cluster as pending while another node creates it.
func TestInitWaitsUntilAPreparedConfHasItsFSID(t *testing.T) {
	f := newFixture(t)
	f.outcome = cephcluster.Item{State: cephcluster.Pending, Reason: "another node has the lock"}
	f.report("waiting for the Ceph agent")
	synctest.Test(t, func(t *testing.T) {
		initialize := func(conf string) error {
			f.write(f.Tree.Dir(), "ceph.conf", conf)
			c := &method.Call{Caller: method.Administrator, Rights: f.rights, Values: schema.Values{}}
			_, err := method.Use(t.Context(), Table(f.Options), "POST", "/nodes/n1/ceph/init", c)
			return err
		}
		const prepared = "[global]\n\tmon_max_pg_per_osd = 600\n"
		if err := initialize(prepared); err == nil || !strings.Contains(err.Error(), f.outcome.Reason) {
			t.Errorf("without an fsid: got %v, want an error with %q", err, f.outcome.Reason)
		}
		if err := initialize(prepared + "\tfsid = 84dbcd7e-403b-4f4f-9103-4bfb7aaacbbe\n"); err != nil {
			t.Errorf("with an fsid: %v", err)
		}
	})
}

func TestPoolsAreSections(t *testing.T) {
	f := newFixture(t)
	f.refuses("POST pool?name=vm", "already exists")
	f.refuses("POST pool?name=one&size=1", "one replica")
	f.must("POST pool?name=ec&erasure-coding=k%3D2,m%3D1,device-class%3Dssd&size=2")
	f.expect(f.seen, "pool: ec-data class ssd erasure-coding k=2,m=1 failure-domain host pg_autoscale_mode warn pg_num 128 "+
		"pool: ec-metadata data-pool ec-data pg_autoscale_mode warn pg_num 32 size 2 storage ec")
	f.expect(f.file(), "pool: ec-data class ssd erasure-coding k=2,m=1 failure-domain host pool: ec-metadata data-pool ec-data size 2 storage ec")

	f.write(f.Tree.Dir(), cephcluster.File, baseFile+"\npool: vm\n")
	f.must("POST pool?name=given&pg_num=16")
	f.must("PUT pool/vm?size=3&min_size=1&pg_autoscale_mode=on") // as a form sends it
	f.expect(f.file(), "pool: vm min_size 1 pool: given pg_num 16")
	if got := strings.Join(f.ceph.records, " "); !strings.HasSuffix(got, "etcpve/api/pool/given/pg_num=16 etcpve/api/pool/vm/min_size=1") {
		t.Errorf("got the records %q, want one for each line that the calls have written", got)
	}

	f.write(f.Tree.Dir(), cephcluster.File, baseFile+"\npool: vm\n\tclass ssd\n\tstorage 1\n")
	f.must("PUT pool/vm?size=2&crush_rule=replicated_rule")
	f.expect(f.file(), "pool: vm class ssd size 2 storage 1")

	f.outcome.State = cephcluster.Destroyed
	f.must("DELETE pool/vm")
	f.expect(f.seen, "pool: vm class ssd destroy 2 size 2")
	f.expect(f.file(), "")
	if f.ceph.changes != nil {
		t.Errorf("the methods sent %q, want the agent to do the work", f.ceph.changes)
	}
}

func TestAnErasureProfileGivesTheLayout(t *testing.T) {
	f := newFixture(t)
	f.refuses("POST pool?name=ec&erasure-coding=k%3D2", "m: property is missing")
	f.refuses("POST pool?name=ec&erasure-coding=profile%3Dnone", "no erasure code profile 'none'")
	f.refuses("POST pool?name=ec&erasure-coding=profile%3Ddefault,k%3D4", "has k=2")
	f.must("POST pool?name=ec&erasure-coding=profile%3Ddefault")
	f.expect(f.file(), "pool: ec-data erasure-coding k=2,m=2,profile=default pool: ec-metadata data-pool ec-data storage ec")
}

func TestAFailedEditIsUndone(t *testing.T) {
	f := newFixture(t)
	f.write(f.Tree.Dir(), cephcluster.File, baseFile+"\npool: vm\n\tsize 3\n\tstorage 1\n")
	f.outcome = cephcluster.Item{State: cephcluster.Failed, Number: -1, Reason: "no good"}
	for _, request := range []string{"POST pool?name=new", "POST mgr/second"} {
		f.refuses(request, "no good")
	}
	f.outcome.Number = 2
	for _, request := range []string{"DELETE pool/vm", "DELETE pool/cephfs_data", "PUT pool/vm?size=4", "PUT pool/cephfs_data?size=4", "DELETE fs/cephfs?remove-pools=1"} {
		f.refuses(request, "no good")
	}
}

// outsideStorages grants every privilege except those on storages.
type outsideStorages struct{ method.All }

func (outsideStorages) Check(_ method.Caller, path string, _ ...string) error {
	if strings.HasPrefix(path, "/storage") {
		return errors.New("no right on " + path)
	}
	return nil
}

func TestStoragesNeedTheirOwnPrivilege(t *testing.T) {
	f := newFixture(t)
	f.write(f.Tree.Dir(), "storage.cfg", "rbd: own\n\tpool vm\n\nrbd: external\n\tpool vm\n\tmonhost 192.0.2.9\n\ncephfs: files\n\tpath /mnt/pve/files\n")
	f.refuses("POST pool?name=own&add_storages=1", "storage 'own' already exists")
	f.refuses("DELETE fs/cephfs", "storage 'files' is not disabled")
	f.rights = outsideStorages{}
	f.refuses("POST pool?name=new&add_storages=1", "no right on /storage")
	f.refuses("POST pool?name=new&erasure-coding=k%3D2,m%3D1", "no right on /storage")
	f.refuses("DELETE pool/vm?remove_storages=1", "no right on /storage/own")
}

func TestDaemonsAreWordsOfTheirNode(t *testing.T) {
	f := newFixture(t)
	f.refuses("POST mon/n1", "already exists")
	f.refuses("DELETE mon/n1", "last monitor")
	f.refuses("DELETE mgr/n9", "no such manager")
	f.refuses("DELETE /etcpve/ceph/nodes/n1", "is online")
	f.write(f.Tree.Dir(), cephcluster.File, "cluster: ceph\n\tflags noscrub,noin\n")
	f.must("POST mon/n1?mon-address=192.0.2.1")
	f.must("POST mds/second")
	f.expect(f.file(), "cluster: ceph flags noscrub,noin node: n1 mon-address 192.0.2.1 services mon,mgr,mds.second")
	f.must("DELETE mgr/n1")
	f.must("PUT /etcpve/ceph/nodes/n1/maintenance?enable=1")
	f.must("PUT /cluster/ceph/flags?noout=1&noscrub=0")
	f.expect(f.file(), "cluster: ceph flags noin node: n1 maintenance 1 mon-address 192.0.2.1 services mon,mds.second")
	if slices.Sort(f.ceph.changes); !slices.Equal(f.ceph.changes, []string{"osd set key=noout", "osd unset key=noscrub"}) {
		t.Errorf("sent %q, want noout set and noscrub unset", f.ceph.changes)
	}
}

func TestDisksGetStableNames(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"sdb", "sdc", "disk/by-id/.keep"} {
		f.write(f.Machine.Root, "dev/"+name, "")
	}
	for name, disk := range map[string]string{"ata-X": "sdb", "wwn-0x5": "sdb", "lvm-pv-uuid-1": "sdc"} {
		if err := os.Symlink("../../"+disk, f.Machine.Root+"/dev/disk/by-id/"+name); err != nil {
			t.Fatal(err)
		}
	}
	f.refuses("POST osd?dev=/dev/sdc", "has no name below /dev/disk/by-id")
	f.refuses("POST osd?dev=/dev/sdx", "is not a device")
	if set, _ := (domain{f.Options}).osdSettings(&method.Call{Values: schema.Values{"db_size": "2", "wal_dev_size": "0.5"}}); set["db-size"] != "2G" || set["wal-size"] != "512M" {
		t.Errorf("got %q, want db-size 2G and wal-size 512M", set)
	}
	f.must("POST osd?dev=/dev/sdb&encrypted=1")
	f.expect(f.file(), "osd: n1-sdb disk /dev/disk/by-id/wwn-0x5 encrypted 1 node n1")
	f.refuses("POST osd?dev=/dev/disk/by-id/ata-X", "already in use")

	const purged = "0b6f3e1c-5a44-4c0e-8d27-3f1a9c7e2b50"
	// The OSD of that section is being created, and then it has been purged.
	f.write(f.Tree.Dir(), cephcluster.File, strings.Replace(f.file(), "\tnode n1\n", "\tnode n1\n\tuuid "+purged+"\n", 1))
	for _, isCreating := range []bool{true, false} {
		f.refuses("POST osd?dev=/dev/sdb", "already in use")
		f.write(f.Machine.Lib("etcpve"), "osd-"+purged+".json", fmt.Sprintf(`{"format":1,"uuid":%q,"creating":%t}`, purged, isCreating))
	}
	f.must("POST osd?dev=/dev/sdb")
	f.expect(f.file(), "osd: n1-sdb disk /dev/disk/by-id/wwn-0x5 node n1")
	if !slices.Contains(f.ceph.records, "etcpve/api/osd/n1-sdb/disk=/dev/disk/by-id/wwn-0x5") {
		t.Errorf("got the records %q, want one for the section", f.ceph.records)
	}
}

func TestOnlyAnOSDThatIsOutAndDownIsDestroyed(t *testing.T) {
	f := newFixture(t)
	o, _ := domain{f.Options}.findOSD(t.Context(), "0")
	f.write(f.Tree.Dir(), cephcluster.File, baseFile+"\nosd: a\n\tfile 4G\n\tnode n1\n\tuuid "+o.UUID+"\n")
	f.refuses("DELETE osd/0", "osd is in use")
	f.must("POST osd/0/out")
	f.expect(f.file(), "osd: a file 4G node n1 state out uuid "+o.UUID)
	f.ceph.answers["osd dump"] = bytes.ReplaceAll(f.ceph.answers["osd dump"], []byte(`"up":1,"in":1`), []byte(`"up":0,"in":0`))
	f.refuses("DELETE osd/1", "has no section")
	f.outcome.State = cephcluster.Destroyed
	f.must("DELETE osd/0")
	f.expect(f.seen, "osd: a destroy "+o.UUID+" file 4G node n1 state removed uuid "+o.UUID)
	f.expect(f.file(), "")
}

func TestPurgeRefusesWhileThereIsData(t *testing.T) {
	f := newFixture(t)
	f.write(f.Machine.Root, "var/lib/ceph/mon/ceph-n1/store", "")
	if err := Purge(t.Context(), f.Options, false, false); err == nil || !strings.Contains(err.Error(), "pool 'vm' still exists") || f.file() != baseFile {
		t.Errorf("got %v, want a refusal that leaves the file", err)
	}
	f.ceph.answers["osd dump"] = []byte(`{}`)
	err := Purge(t.Context(), f.Options, false, false)
	if left, _ := filepath.Glob(f.Machine.Lib("mon", "*")); err != nil || left != nil || f.file() != "" {
		t.Errorf("got %v, with %q and the file %q left; want all removed", err, left, f.file())
	}
}
