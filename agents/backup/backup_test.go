package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/await"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/dir"
)

// A scene is a node with real task and job agents. Its guests run, have no snapshots, and their
// archives hold the exclude patterns. The backup of 101 fails, that of 102 lasts until it is stopped,
// and that of 103, if a test adds it, is incomplete.
type scene struct {
	*testing.T
	Backups
	dir        string
	otherTasks map[string]task.Handler

	mu   sync.Mutex // guards news
	news []string
}

type runningGuest struct{ job.Driver }

func (runningGuest) Running(context.Context, uint32) (bool, error) { return true, nil }

func newScene(t *testing.T) *scene {
	s := &scene{T: t, dir: t.TempDir()}
	tree := pvefs.At(s.at("tree"))
	s.put("tree/.members", `{"nodename":"n1","version":0}`)
	s.put("tree/storage.cfg", "dir: local\n\tpath "+s.at("local")+"\n\tcontent backup\n\ndir: nas\n\tpath "+s.at("nas")+"\n\tcontent backup\n\tdisable 1\n")
	for _, vmid := range []string{"100", "101", "102"} {
		s.put("tree/nodes/n1/lxc/"+vmid+".conf", "hostname: web\n")
	}
	for _, name := range []string{"tree/.status", "tree/nodes/n1/tasks", "usb"} {
		s.must(os.MkdirAll(s.at(name), 0o755))
	}
	s.Backups = Backups{Tree: tree, Node: "n1", Defaults: s.at("vzdump.conf"), Logs: s.at("log"), Lock: s.at("lock"),
		Catalog: storage.Catalog{Tree: tree, Node: "n1", Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}, Locks: s.dir},
		Tell: func(_ context.Context, to []string, n News) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			_, status, _ := strings.Cut(n.Title, "): ")
			s.news = append(s.news, n.JobID+" "+strings.Join(to, ",")+" "+status)
			return nil
		},
		Kinds: map[layout.Kind]Kind{layout.LXC: {Form: "tar",
			Job: func(vmid uint32, params map[string]string, log *task.Log) job.Job {
				return job.Job{Files: conf.Files{Tree: tree, Node: "n1", Kind: layout.LXC}, Guest: runningGuest{}, VMID: vmid, Params: params, Log: log}
			},
			CanSnapshot: func(context.Context, job.Job, *guest.Config) bool { return false },
			Repair:      func(context.Context, job.Job) error { return nil },
			Write: func(ctx context.Context, j job.Job, how job.Backup, to io.Writer) error {
				switch j.VMID {
				case 101:
					return errors.New("disk on fire")
				case 103:
					how.Incomplete(errors.New("mp0: the child dataset 'db' is not a part of it"))
				case 102:
					<-ctx.Done()
					return ctx.Err()
				}
				_, err := io.WriteString(to, strings.Join(how.Exclude, "|"))
				return err
			}}}}
	return s
}

func (s *scene) start() *scene {
	log := slog.New(slog.DiscardHandler)
	handlers := s.Handlers()
	task.Register(handlers, s.otherTasks)
	runner, err := task.New(task.Options{Tree: s.Tree, Node: "n1", LogDir: s.at("tasks"), Handlers: handlers, Repairs: s.Repairs(), Log: log})
	s.must(err)
	scheduler := jobs.New(jobs.Options{Tree: s.Tree, Node: "n1", Dir: s.at("notes"), Logs: s.at("tasks"), Log: log, Kinds: map[string]jobs.Kind{Task: s.Jobs()}})
	var agents sync.WaitGroup
	agents.Go(func() { _ = runner.Run(s.Context()) })
	agents.Go(func() { _ = scheduler.Run(s.Context()) })
	s.Cleanup(agents.Wait)
	return s
}

func (s *scene) at(name string) string { return filepath.Join(s.dir, name) }

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) put(name, text string) {
	s.Helper()
	s.must(os.MkdirAll(filepath.Dir(s.at(name)), 0o755))
	// A child of a parallel test would inherit the open file, and a script could not run ("text file busy").
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	s.must(statefile.WriteUnsynced(s.at(name), []byte(text), 0o755))
	if strings.HasPrefix(name, "tree/nodes/") {
		guestlist.Write(s.T, pvefs.At(s.at("tree")))
	}
}

// read returns the content of all files that match a pattern.
func (s *scene) read(pattern string) (all string) {
	paths, _ := filepath.Glob(s.at(pattern))
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		all += string(text)
	}
	return all
}

func (s *scene) told() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.news, "\n") + "\n"
}

// await waits until a text has all the parts.
func (s *scene) await(text func() string, parts ...string) {
	s.Helper()
	await.Contains(s, "the text", text, parts...)
}

func (s *scene) awaitFile(pattern string, parts ...string) {
	s.Helper()
	s.await(func() string { return s.read(pattern) }, parts...)
}

func (s *scene) backUp(pairs ...string) error {
	r := task.Request{Type: Task, Params: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		r.Params[pairs[i]] = pairs[i+1]
	}
	return task.Ask(s.Context(), s.Tree, "n1", r)
}

func TestEveryFailedJobNotifiesAndShowsInTheStatus(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	var file string
	for id, settings := range map[string]string{
		"disabled": "vmid 100\n\tstorage nas", "renamed": "vmid 100\n\tstorage gone", "script": "vmid 100\n\tscript /no/such/hook",
		"pool": "pool gone", "empty": "mode stop", "guest": "vmid 101",
	} {
		file += "vzdump: " + id + "\n\tschedule WHEN\n\tmailto root\n\tmailnotification failure\n\t" + settings + "\n\n"
	}
	s.put("tree/jobs.cfg", strings.ReplaceAll(file, "WHEN", "2099-01-01"))
	s.awaitFile("tree/.status/jobs.cfg", "state: failed\n", "not backed up: 100 102\n",
		"error: job disabled on n1 cannot run: storage 'nas' is disabled\n", "error: job renamed on n1 cannot run: storage 'gone' does not exist\n",
		"error: job script on n1 cannot run: script '/no/such/hook'", "error: job pool on n1 cannot run: ", "error: job empty on n1 cannot run: no guests are selected")

	s.put("tree/jobs.cfg", strings.ReplaceAll(file, "WHEN", "*:*:0/5"))
	s.await(s.told, "disabled root backup failed: could not activate storage 'nas'", "renamed root backup failed: could not activate storage 'gone'",
		"script root backup failed: job-init", "pool root backup failed: ", "empty root backup failed: no guests", "guest root backup failed\n")
	s.awaitFile("tree/.status/jobs.cfg", "result guest on n1: failed: job errors (guests 101)\n", "error: the last run of job guest on n1 failed: job errors")
}

func TestNotificationModeNoneTellsNobody(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.must(s.backUp("vmid", "100", "notification-mode", "none"))
	if err := s.backUp("vmid", "101", "notification-mode", "none", "mailto", "root"); err == nil || strings.TrimSpace(s.told()) != "" {
		t.Errorf("got the error %v and the notifications %q, want a failure and none", err, s.told())
	}
	s.must(s.backUp("vmid", "100"))
	s.await(s.told, "backup successful")
}

func TestAJobInTheCronFileRuns(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	text := "PATH=\"/usr/bin\"\n* * * * * root vzdump 100 --quiet 1 --storage local\n0 1 * * * root rsync a b\n"
	s.put("tree/vzdump.cron", text)
	all, _ := CronJobs(text)
	r, err := s.Jobs().Request(all[0])
	s.must(err)
	s.start()
	s.awaitFile("tree/.status/jobs.cfg", "next "+all[0].ID+": 20", "not backed up: 101 102\n", "warning: vzdump.cron:3: this line is not run")
	s.awaitFile("tree/.status/vzdump.cron", "state: failed\n", "error: vzdump.cron:3: ")
	s.must(task.Ask(t.Context(), s.Tree, "n1", *r))
	s.awaitFile("local/dump/*.tar", "/tmp/?*")
}

func TestLogsHaveTheLinesThatMonitorsRead(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.put("hook", "#!/bin/sh\n[ $1 != log-end ] || cp \"$LOGFILE\" \"$0.$3\"\n")
	if err := s.backUp("vmid", "100,101", "script", s.at("hook")); err == nil || err.Error() != "job errors" {
		t.Errorf("got %v, want job errors", err)
	}
	for vmid, last := range map[string]string{"100": " INFO: Finished Backup of VM 100 (00:00:", "101": " ERROR: Backup of VM 101 failed - disk on fire\n"} {
		for _, file := range []string{"local/dump/*-" + vmid + "-*.log", "log/lxc-" + vmid + ".log", "hook." + vmid} {
			s.awaitFile(file, " INFO: Starting Backup of VM "+vmid+" (lxc)\n", last)
		}
	}
}

func TestARunWhoseAgentDiedNotifies(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put("log/lxc-100.log", "started\n")
	s.put("tree/nodes/n1/tasks/UPID:n1:00000001:00000001:60000000:vzdump:100:root@pam:", "type: vzdump\nvmid: 100\nmailto: a@example.org\njob-id: nightly\nguest: lxc 100\n")
	s.start().await(s.told, "nightly a@example.org backup failed: interrupted")
	s.awaitFile("log/lxc-100.log", "started\n", " ERROR: Backup of VM 100 failed - interrupted")
}

func TestHookEnablesTheStorageAndIsHeardAtOnce(t *testing.T) {
	s := newScene(t).start()
	t.Setenv("AGENT_SECRET", "leaked")
	s.put("hook", `#!/bin/sh
cd "${0%/*}"
case $1 in
job-init) sed -i /disable/d tree/storage.cfg ;;
backup-end) echo "upload $2 $STOREID [$AGENT_SECRET]" >&2; until grep -qr 'INFO: upload' tasks; do sleep 0.05; done ;;
esac
`)
	s.must(s.backUp("vmid", "100", "storage", "nas", "script", s.at("hook"), "time-limit", "60"))
	s.awaitFile("nas/dump/*.log", "INFO: upload suspend nas []\n")
}

func TestExcludePathsOfTheNodeAndTheRunAddUp(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.put("vzdump.conf", "exclude-path: \"/lib/Plex Media Server/Cache\" '/b'\nexclude-path: /c\n")
	s.must(s.backUp("vmid", "100", "stdexcludes", "0", "exclude-path", "/var/cache/\n/with blank\nbuild/"))
	if got, want := s.read("local/dump/*.tar"), "/lib/Plex Media Server/Cache|/b|/c|/var/cache|/with blank|build/*"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAStoredJobWithStorageAndDumpdirGoesOnUsingTheStorage(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.put("usb/other", "")
	s.must(s.backUp("vmid", "100", "storage", "local", "dumpdir", s.at("usb")))
	stored, err := s.Catalog.List(s.Context(), "local", "backup", 100)
	s.must(err)
	if beside, _ := filepath.Glob(s.at("usb/vzdump-*")); len(stored) != 1 || beside != nil {
		t.Errorf("the storage has %v and the directory %q, want one backup in the storage", stored, beside)
	}
}

func TestADumpdirIsPruned(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	stay := []string{"vzdump-lxc-100-2020_01_03-00_00_00.tar", "vzdump-lxc-100-2020_01_03-00_00_00.tar.protected", "vzdump-lxc-100-mine.tar",
		"vzdump-lxc-1000-2020_01_01-00_00_00.tar", "vzdump-qemu-100-2020_01_01-00_00_00.vma"}
	for _, name := range append([]string{"vzdump-lxc-100-2020_01_01-00_00_00.tar.zst", "vzdump-lxc-100-2020_01_01-00_00_00.log"}, stay...) {
		s.put("usb/"+name, "")
	}
	s.must(s.backUp("vmid", "100", "dumpdir", s.at("usb"), "prune-backups", "keep-last=1"))
	out, err := exec.Command("ls", s.at("usb")).Output()
	s.must(err)
	left := strings.Fields(string(out))
	if len(left) != len(stay)+2 || slices.ContainsFunc(stay, func(name string) bool { return !slices.Contains(left, name) }) {
		t.Errorf("got %q, want the new archive, its log, and %q", left, stay)
	}
}

func TestStopEndsTheOtherRunAndThenBacksUp(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	first := make(chan error, 1)
	go func() { first <- s.backUp("vmid", "102") }()
	s.awaitFile("log/lxc-102.log", "creating vzdump archive")
	s.must(task.Ask(t.Context(), s.Tree, "n1", *Request("root@pam", map[string]string{"stop": "1"}, []uint32{100})))
	if err := <-first; err == nil || err.Error() != "stopped as asked" {
		t.Errorf("the first run: got %v, want it stopped", err)
	}
	s.awaitFile("log/lxc-100.log", "Finished Backup of VM 100")
}

func TestBackupsAndSnapshotJobsTakeTurns(t *testing.T) {
	t.Parallel()
	s, mayEnd := newScene(t), make(chan struct{})
	s.otherTasks = map[string]task.Handler{"vzsnapshot": func(ctx context.Context, r task.Request, _ *task.Log) error {
		files := conf.Files{Tree: s.Tree, Node: "n1", Kind: layout.LXC}
		vmid, _ := conf.VMID(r.ID)
		if err := files.SetLock(ctx, vmid, guestkit.LockSnapshot); err != nil {
			return err
		}
		<-mayEnd
		return files.RemoveLock(ctx, vmid, guestkit.LockSnapshot)
	}}
	s.start()
	snapshot := func(vmid, waitsFor string) error {
		params := map[string]string{"snapname": "auto", tasks.WaitForLock: waitsFor}
		return task.Ask(t.Context(), s.Tree, "n1", task.Request{Type: "vzsnapshot", ID: vmid, Params: params})
	}
	done := make(chan error, 2)
	go func() { done <- snapshot("100", guestkit.LockBackup) }()
	s.awaitFile("tree/nodes/n1/lxc/100.conf", "lock: snapshot")
	go func() { done <- s.backUp("vmid", "100") }()
	s.awaitFile("log/lxc-100.log", "waiting for another task")
	close(mayEnd)
	s.must(errors.Join(<-done, <-done))

	go func() { _ = s.backUp("vmid", "102") }()
	s.awaitFile("log/lxc-102.log", "creating vzdump archive")
	if err := snapshot("102", ""); err == nil || !strings.Contains(err.Error(), "is locked (backup)") {
		t.Errorf("a snapshot by hand during a backup: got %v, want it refused", err)
	}
	go func() { done <- snapshot("102", guestkit.LockBackup) }()
	await.True(t, "the job's snapshot waits", func() bool {
		waiting, _ := filepath.Glob(s.at("tree/nodes/n1/tasks/*:vzsnapshot:102:*"))
		return slices.ContainsFunc(waiting, func(path string) bool {
			text, _ := os.ReadFile(path)
			return strings.Contains(string(text), "102=waiting")
		})
	})
	s.must(task.Ask(t.Context(), s.Tree, "n1", *Request("root@pam", map[string]string{"stop": "1"}, []uint32{100})))
	s.must(<-done)
}

func TestARunWhoseStorageHangsLetsOthersRun(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Hung = func() error { _, err := os.Stat(s.at("answers")); return err }
	s.put("answers", "")
	s.start()
	go func() { _ = s.backUp("vmid", "102") }()
	s.awaitFile("log/lxc-102.log", "creating vzdump archive")
	if err := s.backUp("vmid", "100", "lockwait", "0"); err == nil {
		t.Fatal("two runs worked at the same time")
	}
	s.must(os.Remove(s.at("answers")))
	s.must(s.backUp("vmid", "100", "lockwait", "1"))
}

func TestTheRepairOfARunCallsTheAbortHooks(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put("hook", "#!/bin/sh\necho \"$* $VMTYPE $DUMPDIR\" >>$0.calls\n")
	s.start()
	go func() { _ = s.backUp("vmid", "102", "script", s.at("hook")) }()
	s.awaitFile("log/lxc-102.log", "creating vzdump archive")
	running := s.read("tree/nodes/n1/tasks/UPID*")
	s.must(os.Remove(s.at("hook.calls")))
	s.put("tree/nodes/n1/tasks/UPID:n1:00000001:00000001:60000000:vzdump:102:root@pam:", running) // as if its process had died
	s.await(s.told, "backup failed: interrupted")
	dir := s.at("local/dump")
	if got, want := s.read("hook.calls"), "backup-abort suspend 102 lxc "+dir+"\njob-abort  "+dir+"\n"; got != want {
		t.Errorf("the script was called with %q, want %q", got, want)
	}
}

func TestAnIncompleteBackupFailsButIsKeptAndPrunes(t *testing.T) {
	s := newScene(t)
	s.put("tree/nodes/n1/lxc/103.conf", "hostname: db\n")
	s.put("local/dump/vzdump-lxc-103-2025_01_02-03_04_05.tar", "old")
	if err := s.start().backUp("vmid", "103", "storage", "local", "exclude-path", "/new", "prune-backups", "keep-last=1"); err == nil {
		t.Error("the run has succeeded, want a failure")
	}
	s.await(s.told, "backup failed")
	s.awaitFile("log/lxc-103.log", "was kept, but may lack files: mp0: the child dataset 'db'")
	if got := s.read("local/dump/*.tar"); !strings.Contains(got, "/new") || strings.Contains(got, "old") {
		t.Errorf("got archives with %q, want only the new one", got)
	}
}
