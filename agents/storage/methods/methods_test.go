package methods

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	deposit "etcpve/agents/storage/datastore"
	"etcpve/fixtures/memory"
	"etcpve/plugins/storage/datastore"
	"etcpve/plugins/storage/dir"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	own := map[string]string{
		"POST /etcpve/nodes/{node}/storage/{storage}/collect": "datastores have no server that does it",
		"POST /etcpve/nodes/{node}/storage/{storage}/check":   "datastores have no server that does it",

		"GET /storage: type":  "datastore is a type of our own",
		"POST /storage: type": "datastore is a type of our own",

		"PUT /storage/{storage}: type is optional":              "Proxmox VE looks it up too",
		"PUT /storage/{storage}: server is no parameter":        "Proxmox VE took it before 9.3",
		"POST /storage: authsupported is no parameter":          "Proxmox VE took it before 9.3",
		"POST /storage: saferemove_throughput accepts":          methodtest.Narrowed,
		"PUT /storage/{storage}: saferemove_throughput accepts": methodtest.Narrowed,

		"POST /storage: server2":            "of glusterfs, which Proxmox VE 8 has",
		"POST /storage: transport":          "of glusterfs",
		"POST /storage: volume":             "of glusterfs",
		"PUT /storage/{storage}: server2":   "of glusterfs",
		"PUT /storage/{storage}: transport": "of glusterfs",

		"POST /storage: serve":                             "datastores are served",
		"PUT /storage/{storage}: serve":                    "datastores are served",
		"POST /etcpve/nodes/{node}/storage/{storage}/pull": "datastores are copied",
		"POST /etcpve/nodes/{node}/storage/{storage}/init": "datastores have an identity",

		"POST /storage: on-volume-remove accepts":          "the same format, given by its parts instead of its name",
		"PUT /storage/{storage}: on-volume-remove accepts": "the same format, given by its parts instead of its name",

		"POST /storage: fast-io-fail-tmo accepts":          "the kernel takes 32 bits",
		"PUT /storage/{storage}: fast-io-fail-tmo accepts": "the kernel takes 32 bits",
		"GET /plugins/storage/plugin/{type}: type accepts": "datastore, glusterfs and s3 are types here",

		"POST /storage: bucket": "of s3",

		"POST /nodes/{node}/storage/{storage}/upload: content": "snippets can be uploaded",

		"GET /nodes/{node}/storage/{storage}/prunebackups: with-next": "a dialog lists what a backup would prune",

		"GET /etcpve/nodes/{node}/storage/{storage}/removal": "a dialog knows what a removal will do",

		"GET /etcpve/cloud-images":                                "cloud images have names",
		"POST /etcpve/nodes/{node}/storage/{storage}/cloud-image": "cloud images have names",
	}
	for key := range strings.FieldsSeq("access-key as-of endpoint object-lock path-style region secret-key") {
		own["POST /storage: "+key], own["PUT /storage/{storage}: "+key] = "of s3", "of s3"
	}
	methodtest.Check(t, Table(storage.Catalog{}, nil), own)
}

// serve serves a node with the storage one, whose tasks are done.
func serve(t *testing.T) (*resttest.Tree, *resttest.Server) {
	t.Helper()
	tree := resttest.NewTree(t)
	c := storage.Catalog{Tree: tree.Mount, Node: "n1", Locks: t.TempDir(), Run: host.System{}, Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}, "datastore": datastore.New(tree.Mount)}}
	handlers := c.Handlers()
	maps.Copy(handlers, Tasks(c))
	agent, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: tree.Mount.Path("logs"), Handlers: handlers, Log: slog.New(slog.DiscardHandler)})
	tree.Must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- agent.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		tree.Must(<-done)
	})
	return tree, tree.Serve(Table(c, nil))
}

func TestStoragesAreDefined(t *testing.T) {
	tree, s := serve(t)
	denied := `null,"message":"Permission check failed (/storage, Datastore.Allocate)"`
	at := tree.Mount.Path("one")
	s.Want([][3]string{
		{"POST /storage type=dir&storage=one&content=images,backup&shared=1&path=" + at, `{"storage":"one","type":"dir"}}`, denied},
		{"POST /storage type=dir&storage=one&path=" + at, `null,"message":"`, ""},
		{"GET /storage/one", `{"content":"backup,images","digest":"`, `null,"message":"Permission check failed (/storage/one, Datastore.Allocate)"`},
		{"GET /storage?type=nfs", `[]}`, ""},
		{"GET /storage", `[{"content":"`, `[]}`},
		{"PUT /storage/one disable=1&content=iso", `{"storage":"one","type":"dir"}}`, denied},
		{"GET /nodes/n1/storage/one/status", `{"active":0,"avail":0,"content":"iso","enabled":0,"shared":1,`, `null,"message":"Permission check failed (/storage/one, Datastore.Audit|Datastore.AllocateSpace)"`},
		{"PUT /storage/one type=dir&shared=0", `{"storage":"one","type":"dir"}}`, ""},
		{"PUT /storage/one type=nfs&shared=1", `null,"message":"update storage failed: storage 'one' is of type 'dir'`, ""},
		{"DELETE /storage/one?digest=outdated", `null,"message":"delete storage failed: detected modified configuration`, ""},
		{"DELETE /storage/one", `null}`, denied},
		{"GET /storage/one", `null,"message":"storage 'one' does not exist"`, ""},
	})
	// A caller's key is a key, and no file that the server reads.
	if _, body := s.Ask("POST", "/api2/json/storage", resttest.Root+"\nContent-Type: application/x-www-form-urlencoded",
		map[string][]string{"type": {"rbd"}, "storage": {"two"}, "pool": {"x"}, "monhost": {"192.0.2.1"}, "keyring": {"/etc/passwd"}}); strings.Contains(body, "no such file") {
		t.Error(body)
	}
	if text, err := os.ReadFile(tree.Mount.Path("priv/ceph/two.keyring")); err == nil && strings.Contains(string(text), "root:") {
		t.Errorf("%s", text)
	}
}

func TestVolumesKnowTheTrashAndTheirUsers(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+tree.Mount.Path("one")+"\n\tcontent images\n")
	tree.Put("datacenter.cfg", "trash-days: 3\n")
	for _, name := range []string{"100/vm-100-disk-0.raw", "101/vm-101-disk-0.raw", "101/vm-101-state-old.raw"} {
		tree.Put("one/images/"+name, strings.Repeat("x", 512))
	}
	tree.Put("nodes/n1/qemu-server/101.conf", "cores: 1\n[old]\nvmstate: one:101/vm-101-state-old.raw\n")
	tree.Put(".trash/100/20270101-000000.info", "reason: destroyed\ntime: 2027-01-01T00:00:00Z\nnode: n1\ntype: qemu\nstate: stored\nvolume: one:100/vm-100-disk-0.raw\n")
	tree.Put(".trash/100/20270101-000000.conf", "name: web\n")
	const removal = "/etcpve/nodes/n1/storage/one/removal?volume=one:"
	for path, want := range map[string]string{
		"/nodes/n1/storage/one/content?vmid=100": `"trash":"20270101-000000","trash-name":"web"`,
		removal + "100/vm-100-disk-0.raw":        `{"trash-days":0}`,
		removal + "101/vm-101-disk-0.raw":        `{"trash-days":3}`,
		removal + "101/vm-101-state-old.raw":     `guest 101 needs it for the snapshot 'old'`,
	} {
		if _, body := s.Ask("GET", "/api2/json"+path, resttest.Root, nil); !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", path, body, want)
		}
	}
}

func TestVolumesComeAndGo(t *testing.T) {
	tree, s := serve(t)
	at := tree.Mount.Path("one")
	tree.Put("storage.cfg", "dir: one\n\tpath "+at+"\n\tcontent images,backup,iso\n")
	tree.Put("user.cfg", tree.Read("user.cfg")+"acl:1:/storage/one:ann@pve:PVEDatastoreUser:\n")
	tree.Put("one/template/iso/a.iso", "12345")
	backup := "backup/vzdump-qemu-100-2026_01_02-03_04_05.vma"
	tree.Put("one/dump/"+filepath.Base(backup), "x")
	const content = "/nodes/n1/storage/one/content"
	s.Want([][3]string{
		{"GET /nodes/n1/storage?storage=one", `[{"active":1,"avail":`, `[{"active":1,"avail":`},
		{"GET /nodes/n1/storage?storage=two", `null,"message":"Parameter verification failed.\n","errors":{"storage":"No such storage."}}`, ""},
		{"GET /nodes/n1/storage/one", `[{"subdir":"content"},{"subdir":"download-url"},{"subdir":"file-restore"},{"subdir":"identity"},{"subdir":"prunebackups"},{"subdir":"status"},{"subdir":"upload"}]}`, ""},
		{"GET " + content + "?content=iso", `[{"content":"iso","ctime":`, `[{"content":"iso","ctime":`},
		{"GET " + content + "/one:iso/a.iso", `{"format":"iso","path":"` + at + `/template/iso/a.iso","size":5,"used":`, ""},
		{"GET " + content + "/iso/b.iso", `null,"message":"no such volume 'one:iso/b.iso'"`, ""},
		{"GET " + content + "/two:iso/a.iso", `null,"message":"Parameter verification failed.\n","errors":{"volume":"storage ID mismatch (two != one)"}}`, ""},
		{"POST " + content + " vmid=100&size=1M&filename=vm-100-disk-0.raw&format=qcow2", `null,"message":"Parameter verification failed.\n","errors":{"format":"different storage formats (qcow2 != raw)"}}`, ""},
		{"POST " + content + " vmid=100&size=1M&filename=vm-100-disk-0.raw", `"one:100/vm-100-disk-0.raw"}`, ""},
		{"DELETE " + content + "/one:100/vm-100-disk-0.raw?delay=20", `null}`, `null,"message":"Permission check failed (/storage/one, Datastore.Allocate)"`},
		{"PUT " + content + "/one:" + backup + " notes=one%0Atwo&protected=1", `null}`, ""},
		{"GET " + content + "/" + backup, `{"format":"vma","notes":"one\ntwo","path":"`, `{"format":"vma","notes":"one\ntwo","path":"`},
		{"DELETE " + content + "/" + backup + "?delay=20", `null,"message":"cannot remove protected volume`, ""},
		{"PUT " + content + "/" + backup + " protected=0&notes=", `null}`, ""},
		{"DELETE " + content + "/" + backup, `"UPID:n1:`, ""},
		{"PUT " + content + "/iso/a.iso notes=x", `null,"message":"`, ""},
	})
}

// TestBackupsAreChecked reads a backup that is sound, and then is not.
func TestBackupsAreChecked(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+tree.Mount.Dir()+"/one\n\tcontent backup\n\ndatastore: two\n\tpath "+tree.Mount.Dir()+"/two\n")
	c := storage.Catalog{Tree: tree.Mount, Node: "n1", Plugins: map[string]storage.Plugin{"datastore": datastore.New(tree.Mount)}}
	store, _, err := c.Depot(t.Context(), "two", "root@pam")
	tree.Must(err)
	b, err := deposit.Create(t.Context(), store, deposit.Snapshot{Type: "vm", ID: "100", Time: time.Unix(1e9, 0)}, nil)
	tree.Must(err)
	tree.Must(b.Blob(t.Context(), "qemu-server.conf", []byte("name: web\n")))
	tree.Must(b.Finish(t.Context(), ""))
	host, err := deposit.Create(t.Context(), store, deposit.Snapshot{Namespace: "a", Type: "host", ID: "pc", Time: time.Unix(2e9, 0)}, nil)
	tree.Must(err)
	tree.Must(host.Blob(t.Context(), "notes.conf", []byte("x")))
	tree.Must(host.Finish(t.Context(), ""))
	verified := func(state string) {
		t.Helper()
		const check = "/etcpve/nodes/n1/storage/two/check"
		s.Want([][3]string{{"POST " + check, "", `null,"message":"Permission check failed`}})
		_, body := s.Ask("POST", "/api2/json"+check, resttest.Root, nil)
		if !strings.Contains(body, `"UPID:n1:`) {
			t.Fatalf("got %s, want a task", body)
		}
		result := await(t, tree, body)
		if all, err := c.List(t.Context(), "two", "backup", 0); err != nil || len(all) != 1 || all[0].Verified != state {
			t.Fatalf("got %+v, %v after a task that ended with %q; want it %s", all, err, result, state)
		}
	}
	verified("ok")
	if found, err := store.Snapshots(t.Context(), "a", ""); err != nil || len(found) != 1 || found[0].Verified != "ok" {
		t.Errorf("a host's backup in a namespace: got %+v, %v; want it verified", found, err)
	}
	tree.Put("two/vm/100/2001-09-09T01:46:40Z/qemu-server.conf.blob", "other")
	verified("failed")
	s.Want([][3]string{
		{"GET /nodes/n1/storage/two/content", `[{"content":"backup","ctime":1000000000,"format":"pbs-vm","size":`, ""},
		{"POST /etcpve/nodes/n1/storage/one/check", `null,"message":"storage 'one': deduplicated backups are not supported`, ""},
	})
}

func TestBackupsArePruned(t *testing.T) {
	tree, s := serve(t)
	at := tree.Mount.Path("one")
	tree.Put("storage.cfg", "dir: one\n\tpath "+at+"\n\tcontent backup\n")
	tree.Must(os.MkdirAll(filepath.Join(at, "dump"), 0o755))
	old, kept, other := "vzdump-qemu-100-2026_01_01-00_00_00.vma", "vzdump-qemu-100-2026_01_02-00_00_00.vma", "vzdump-lxc-101-2026_01_01-00_00_00.tar"
	for _, name := range []string{old, kept, other} {
		tree.Put("one/dump/"+name, "x")
	}
	const path = "/nodes/n1/storage/one/prunebackups"
	s.Want([][3]string{
		{"GET " + path, `null,"message":"no prune-backups options configured for storage 'one'`, `null,"message":"Permission check failed`},
		{"GET " + path + "?prune-backups=keep-last=1&vmid=100", `[{"ctime":`, ""},
		{"DELETE " + path + "?prune-backups=keep-last=x", `null,`, `null,`},
		{"GET " + path + "?prune-backups=keep-last=1&with-next=1", `null,`, `null,`},
	})
	for query, want := range map[string]int{"keep-last=2": 0, "keep-last=2&with-next=1": 1, "keep-daily=1&with-next=1": 2, "keep-last=3&with-next=1": 0} {
		_, body := s.Ask("GET", "/api2/json"+path+"?vmid=100&type=qemu&prune-backups="+query, resttest.Root, nil)
		if strings.Count(body, `"mark":"remove"`) != want || strings.Count(body, `"volid"`) != 2 {
			t.Errorf("%s: got %s, want two backups, of which %d are removed", query, body, want)
		}
	}
	_, body := s.Ask("DELETE", "/api2/json"+path+"?prune-backups=keep-last=1", resttest.Root, nil)
	if got := await(t, tree, body); got != "OK" {
		t.Error(got)
	}
	for name, stays := range map[string]bool{old: false, kept: true, other: true} {
		if _, err := os.Stat(filepath.Join(at, "dump", name)); (err == nil) != stays {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPruningAStorageIncludesTheBackupsOfTheCluster(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "datastore: two\n\tpath "+memory.Dir(t)+"\n")
	c := storage.Catalog{Tree: tree.Mount, Node: "n1", Plugins: map[string]storage.Plugin{"datastore": datastore.New(tree.Mount)}}
	store, _, err := c.Depot(t.Context(), "two", "root@pam")
	tree.Must(err)
	for n, id := range []string{"etcpve-n1", "etcpve-n2", "etcpve-n2", "laptop", "laptop"} {
		b, err := deposit.Create(t.Context(), store, deposit.Snapshot{Type: "host", ID: id, Time: time.Unix(int64(n+1), 0)}, nil)
		tree.Must(err)
		tree.Must(b.Blob(t.Context(), "notes.conf", []byte("x")))
		tree.Must(b.Finish(t.Context(), ""))
	}
	for _, c := range []struct {
		filter string
		want   []int64
	}{{"&type=qemu", []int64{1, 2, 3, 4, 5}}, {"&vmid=100", []int64{1, 2, 3, 4, 5}}, {"", []int64{1, 3, 4, 5}}} {
		_, body := s.Ask("DELETE", "/api2/json/nodes/n1/storage/two/prunebackups?prune-backups=keep-last=1"+c.filter, resttest.Root, nil)
		result := await(t, tree, body)
		all, err := store.Snapshots(t.Context(), "", "")
		tree.Must(err)
		var left []int64
		for _, i := range all {
			left = append(left, i.Time.Unix())
		}
		if slices.Sort(left); result != "OK" || !slices.Equal(left, c.want) {
			t.Errorf("with %q: got %s and the backups %v, want %v", c.filter, result, left, c.want)
		}
	}
}

func TestTheNextBackupComesAfterOneOfThisSecond(t *testing.T) {
	tree, s := serve(t)
	at := tree.Mount.Path("one")
	tree.Put("storage.cfg", "dir: one\n\tpath "+at+"\n\tcontent backup\n")
	tree.Put("one/dump/vzdump-qemu-100-2026_01_01-00_00_00.vma", "x")
	tree.Put("one/dump/vzdump-qemu-100-"+time.Now().Format("2006_01_02-15_04_05")+".vma", "x")
	_, body := s.Ask("GET", "/api2/json/nodes/n1/storage/one/prunebackups?vmid=100&type=qemu&prune-backups=keep-last=2&with-next=1", resttest.Root, nil)
	if strings.Count(body, `"mark":"remove"`) != 1 || !regexp.MustCompile(`"mark":"remove"[^}]*2026_01_01`).MatchString(body) {
		t.Errorf("got %s, want only the older backup removed", body)
	}
}
