package methods

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
)

// serve answers for a node on which ann@pve has these ACL lines. Tasks send their VMIDs to the channel.
func serve(t *testing.T, acl ...string) (*resttest.Tree, *resttest.Server, <-chan string) {
	tree := resttest.NewTree(t)
	tree.Put("user.cfg", "user:ann@pve:1:0:\ntoken:ann@pve!ci:0:0:\ntoken:root@pam!ci:0:0:\nrole:Jobs:Sys.Modify,Sys.Audit:\npool:both::100,101::\nacl:1:"+strings.Join(acl, ":\nacl:1:")+":\n")
	for _, vmid := range []string{"100", "101", "102"} {
		tree.Put("nodes/n1/qemu-server/"+vmid+".conf", "memory: 32\n")
	}
	asked := make(chan string, 16)
	agent, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Handlers: map[string]task.Handler{
		backup.Task: func(_ context.Context, r task.Request, _ *task.Log) error { asked <- r.Params["vmid"]; return nil },
	}})
	tree.Must(err)
	done := make(chan error, 1)
	go func() { done <- agent.Run(t.Context()) }()
	t.Cleanup(func() { tree.Must(<-done) })
	return tree, tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Defaults: tree.Mount.Path("node-defaults")})), asked
}

func denied(what string) string { return `null,"message":"Permission check failed (` + what }

func TestABackupNeedsRightsOnWhatItUses(t *testing.T) {
	tree, s, asked := serve(t, "/vms:ann@pve:PVEVMAdmin", "/vms/101:ann@pve:NoAccess", "/storage/own:ann@pve:PVEDatastoreUser")
	const post = "POST /nodes/n1/vzdump "
	s.Want([][3]string{
		{post + "vmid=100", "", denied("/storage/local, Datastore.AllocateSpace")},
		{"GET /nodes/n1/vzdump/defaults", "", denied("/storage/local")},
		{post + "vmid=100&storage=own&prune-backups=keep-last%3D1", "", denied("/storage/own, Datastore.Allocate)")},
		{post + "vmid=100&storage=own&fleecing=enabled%3D1,storage%3Dother", "", denied("/storage/other, Datastore.AllocateSpace")},
		{post + "vmid=100,101&storage=own", "", denied("/vms/101, VM.Backup")},
		{post + "pool=both&storage=own", "", denied("/vms/101, VM.Backup")},
		{post + "vmid=100&storage=own&stop=1", "", denied("/nodes/n1, Sys.Modify")},
		{post + "all=1&storage=own", "", `"UPID:`},
	})
	if got := <-asked; got != "100,102" {
		t.Errorf("all=1 backs up %s, want 100,102", got)
	}
	tree.Put("node-defaults", "storage: own\n")
	s.Want([][3]string{{post + "vmid=100", "", `"UPID:`}, {post + "vmid=100&prune-backups=keep-last%3D1", "", denied("/storage/own")}})
}

func TestAJobNeedsRightsOnItsOldAndNewStorage(t *testing.T) {
	tree, s, _ := serve(t, "/:ann@pve:Jobs", "/storage/own:ann@pve:PVEDatastoreAdmin")
	const jobs = "vzdump: hooked\n\tschedule 1:00\n\tall 1\n\tstorage own\n\tscript /hook\n\nvzdump: other\n\tschedule 1:00\n\tall 1\n\nvzdump: usb\n\tschedule 1:00\n\tall 1\n\tdumpdir /usb\n"
	tree.Put("jobs.cfg", jobs)
	const rootOnly = `null,"message":"Parameter verification failed.\n","errors":{"script":"Only root may set this option."}`
	s.Want([][3]string{
		{"POST /cluster/backup schedule=1:00&all=1", "", denied("/storage/local, Datastore.Allocate")},
		{"POST /cluster/backup schedule=1:00&pool=both&storage=own", "", denied("/pool/both, VM.Backup")},
		{"PUT /cluster/backup/hooked delete=script", "", rootOnly},
		{"PUT /cluster/backup/hooked script=", "", rootOnly},
		{"PUT /cluster/backup/hooked storage=local", "", denied("/storage/local")},
		{"PUT /cluster/backup/hooked storage=", "", `null,"`},
		{"PUT /cluster/backup/hooked delete=storage", "", denied("/storage/local")},
		{"PUT /cluster/backup/other storage=own", "", denied("/storage/local")},
		{"PUT /cluster/backup/usb enabled=0", "", `null,"message":"only root@pam may edit`},
	})
	if got := tree.Read("jobs.cfg"); got != jobs {
		t.Errorf("refused requests have changed the file:\n%s", got)
	}
	s.Want([][3]string{{"PUT /cluster/backup/hooked schedule=2:00", "", "null}"}, {"POST /cluster/backup schedule=1:00&all=1&storage=own", "", "null}"}})
}

func TestJobsAreChangedAsClientsSendThem(t *testing.T) {
	tree, s, _ := serve(t, "/vms/100:ann@pve:PVEVMAdmin")
	tree.Put("jobs.cfg", "vzdump: one\n\tschedule 1:00\n\tall 1\n\texclude 101\n")
	digest := func() string {
		_, body := s.Ask("GET", "/api2/json/cluster/backup/one", resttest.Root, nil)
		_, rest, _ := strings.Cut(body, `"digest":"`)
		return rest[:40]
	}()
	s.Want([][3]string{
		{"PUT /cluster/backup/one vmid=100&mailto=root&digest=" + digest, "null}"},
		{"PUT /cluster/backup/one vmid=102&digest=" + digest, `null,"message":"detected modified`},
	})
	if got, want := tree.Read("jobs.cfg"), "vzdump: one\n\tschedule 1:00\n\tmailto root\n\tvmid 100\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}

	tree.Must(os.Remove(tree.Mount.Path("jobs.cfg")))
	const cron = "0 2 * * 6 root vzdump 100 101 --exclude-path /a --exclude-path /b\n"
	tree.Put("vzdump.cron", cron)
	listed, _ := backup.CronJobs(cron)
	at := "/cluster/backup/" + listed[0].ID
	if _, body := s.Ask("GET", "/api2/json/cluster/backup", resttest.Root, nil); !strings.Contains(body, listed[0].ID) || !strings.Contains(body, `"schedule":"sat 02:00"`) {
		t.Errorf("the job of vzdump.cron is not listed: %s", body)
	}
	s.Want([][3]string{
		{"GET /cluster/backup-info/not-backed-up", `[{"name":"VM 102","type":"qemu","vmid":102}]`},
		{"PUT " + at + " mode=stop", "null}"},
		{"DELETE " + at, `null,"message":"backup job`},
	})
	_, got, _ := strings.Cut(tree.Read("jobs.cfg"), "\n")
	if want := "\tenabled 1\n\texclude-path /a\n\texclude-path /b\n\tmode stop\n\tschedule sat 02:00\n\tvmid 100,101\n"; strings.TrimSpace(got) != strings.TrimSpace(want) || tree.Read("vzdump.cron") != "" {
		t.Errorf("got\n%swant\n%sand an empty vzdump.cron", got, want)
	}
}

func TestJobCommentsArePercentDecoded(t *testing.T) {
	tree, s, _ := serve(t, "/vms/100:ann@pve:PVEVMAdmin")
	tree.Put("jobs.cfg", "vzdump: one\n\tschedule 1:00\n\tall 1\n\tcomment B%C3%BCro%3A all\n")
	s.Want([][3]string{
		{"GET /cluster/backup/one", `{"all":1,"comment":"Büro: all"`},
		{"PUT /cluster/backup/one comment=100%25+of+a%2520b", "null}"},
		{"GET /cluster/backup", `[{"all":1,"comment":"100% of a%20b"`},
	})
}
