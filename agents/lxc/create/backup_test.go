package create

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/agents/backup"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/dump"
	"etcpve/agents/lxc/hold"
	"etcpve/cfs/layout"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/system"
	"etcpve/plugins/storage/datastore"
)

// surveyed is all that can be seen of a container's root, but for what a set-up writes anew.
func surveyed(t *testing.T, dir string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `find . ! -path './etc*' ! -path . -printf '%P %y %m %U:%G %T@ %l %n\n' | sort
find srv bin -type f -exec sha256sum {} + | sort; find srv -print0 | sort -z | xargs -0 getfattr -h -d -m -; find srv -type c -exec stat -c '%n %t:%T' {} +`)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// TestComesBackFromADatastore as it was, whether all files were read or only what had changed.
func TestComesBackFromADatastore(t *testing.T) {
	system.Test(t)
	s := newScene(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	programs.Install(t, filepath.Dir(self), "pvecontainer")
	defer os.Remove(hold.Program())
	s.At.Catalog.Plugins["datastore"] = datastore.New(s.At.Tree)
	store := t.TempDir()
	for _, dir := range []string{s.store, filepath.Dir(s.store)} {
		if err := os.Chmod(dir, 0o755); err != nil { // the container's root looks up its own files
			t.Fatal(err)
		}
	}
	storages, err := os.OpenFile(s.At.Tree.Path("storage.cfg"), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = storages.WriteString("\ndatastore: depot\n\tpath " + store + "\n\tcontent backup\n")
		storages.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := s.ask("101", map[string]string{"ostemplate": s.template, "rootfs": "local:0", "hostname": "web"}); err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(s.store, "images/101/subvol-101-disk-0.subvol")
	script := `cd "$0"; mkdir -p srv/d; echo hello >srv/a; ln srv/a srv/b; chown 100007:100008 srv/a; chmod 4750 srv/a; mknod srv/gone c 0 0
setfattr -n user.note -v hi srv/a; setfacl -m u:100009:r srv/a; setfacl -d -m g:100010:rwx srv/d; truncate -s 100M srv/hole; ln -s /etc/passwd srv/link; mkfifo srv/pipe
cp bin/busybox srv/ping; chown -h 100000:100000 srv srv/*; chown 100007:100008 srv/a; chmod 4750 srv/a; setcap -n 100000 cap_net_raw+ep srv/ping; touch -d 1999-12-31 srv/d srv/a srv`
	if out, err := exec.Command("sh", "-ec", script, root).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := surveyed(t, root)
	const rules = "[RULES]\nIN DROP\n"
	if err := s.At.Write(t.Context(), "firewall/101.fw", rules); err != nil {
		t.Fatal(err)
	}
	b := backup.Backups{Tree: s.At.Tree, Node: "n1", Catalog: s.At.Catalog, Lock: filepath.Join(s.At.RunDir, "vzdump.lock"),
		Kinds: map[layout.Kind]backup.Kind{layout.LXC: {Job: s.At.Job, Form: "tar", Write: dump.Write, Repair: dump.Repair, Store: dump.Store}}}
	for i, way := range []string{"legacy", "metadata", "metadata"} {
		log := new(task.Log)
		r := task.Request{Type: backup.Task, User: "root@pam", Params: map[string]string{"vmid": "101", "storage": "depot", "pbs-change-detection-mode": way, "notes-template": "{{guestname}} " + way, "prune-backups": "keep-last=1"}}
		if err := b.Handlers()[backup.Task](t.Context(), r, log); err != nil {
			t.Fatalf("%s: %v", way, err)
		}
		all, err := s.At.Catalog.List(t.Context(), "depot", "backup", 101)
		if err != nil || len(all) != 1 || all[0].Notes != "web "+way {
			t.Fatalf("%s: %+v, %v", way, all, err)
		}
		vmid := []string{"102", "103", "104"}[i]
		if err := s.ask(vmid, map[string]string{"ostemplate": "depot:" + all[0].Name, "restore": "1"}); err != nil {
			t.Fatalf("%s: %v", way, err)
		}
		if c := s.config(vmid); !strings.Contains(c, "hostname: web\n") || !strings.Contains(c, "unprivileged: 1\n") {
			t.Errorf("%s: the configuration is\n%s", way, c)
		}
		if changed := udiff.Unified("was", "is", want, surveyed(t, filepath.Join(s.store, "images", vmid, "subvol-"+vmid+"-disk-0.subvol"))); changed != "" {
			t.Errorf("%s: %s", way, changed)
		}
	}
	s.restoresArchive(t, b, "105")
	s.salvages(t, store, "106")
	for _, vmid := range []string{"104", "105"} {
		if got, err := s.At.Read(t.Context(), "firewall/"+vmid+".fw"); string(got) != rules {
			t.Errorf("the firewall of %s is %q, %v", vmid, got, err)
		}
	}
}

// restoresArchive makes a container of a tar archive of 101.
func (s scene) restoresArchive(t *testing.T, b backup.Backups, vmid string) {
	dir := t.TempDir()
	err := b.Handlers()[backup.Task](t.Context(), task.Request{Params: map[string]string{"vmid": "101", "dumpdir": dir, "compress": "zstd"}}, new(task.Log))
	found, _ := filepath.Glob(dir + "/*.tar.zst")
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	if err := s.ask(vmid, map[string]string{"ostemplate": found[0], "restore": "1"}); err != nil {
		t.Fatal(err)
	}
}

// salvages makes a container of the backup of 101 although a chunk of its largest file is damaged.
func (s scene) salvages(t *testing.T, store, vmid string) {
	zeros := sha256.Sum256(make([]byte, 16<<20))
	all, err := s.At.Catalog.List(t.Context(), "depot", "backup", 101)
	if err := errors.Join(err, os.Truncate(fmt.Sprintf("%s/.chunks/%x/%x", store, zeros[:2], zeros), 20)); err != nil {
		t.Fatal(err)
	}
	restore := func(ignore string) error {
		return s.ask(vmid, map[string]string{"ostemplate": "depot:" + all[0].Name, "restore": "1", "ignore-unpack-errors": ignore})
	}
	if err := restore("0"); err == nil || !strings.Contains(err.Error(), "srv/hole") || !strings.Contains(err.Error(), "ct/101: ") {
		t.Errorf("the damage is not named: %v", err)
	}
	if err := restore("1"); err != nil {
		t.Fatal(err)
	}
	root := func(vmid string) string {
		return filepath.Join(s.store, "images", vmid, "subvol-"+vmid+"-disk-0.subvol")
	}
	if changed := udiff.Unified("was", "is", surveyed(t, root("101")), surveyed(t, root(vmid))); changed != "" {
		t.Error(changed)
	}
	err = s.ask(vmid, map[string]string{"ostemplate": "depot:" + all[0].Name, "restore": "1", "delete-first": "1", "force": "1", "allow-identity-mismatch": "1"})
	if text := fmt.Sprint(err); !strings.Contains(text, "nothing was deleted: read the archive: ") || !strings.Contains(text, "ct/101: ") {
		t.Errorf("delete-first with a damaged backup: %v", err)
	}
	if err := s.ask(vmid, map[string]string{"ostemplate": "depot:" + all[0].Name, "restore": "1", "ignore-unpack-errors": "1", "force": "1", "allow-identity-mismatch": "1"}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(root(vmid)); err != nil || !strings.Contains(s.config(vmid), "unused0: local:"+vmid+"/"+filepath.Base(root(vmid))) {
		t.Errorf("got %v and\n%s\nwant the root that a damaged backup has replaced as unused", err, s.config(vmid))
	}
}
