package create

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/appliances"
	"etcpve/agents/lxc/node"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
	"etcpve/plugins/storage/dir"
)

// A scene is a tree with the agent of tasks, and a storage with a template.
type scene struct {
	*testing.T
	Maker
	store, template string
}

func newScene(t *testing.T) scene {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can mount volumes and give files away")
	}
	for _, program := range []string{"mkfs.ext4", "qemu-img", "busybox"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	tree, run, store := pvefs.At(mounted.Node(t, "n1")), t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(run, "lock"), 0o755); err != nil {
		t.Fatal(err)
	}
	text := "dir: local\n\tpath " + store + "\n\tcontent rootdir,vztmpl,backup,images\n"
	if err := os.WriteFile(tree.Path("storage.cfg"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := scene{T: t, store: store, template: filepath.Join(store, "template/cache/busybox-1_amd64.tar.gz")}
	s.Maker = Maker{
		At: node.Node{
			Files: conf.Files{Tree: tree, Node: "n1", Kind: layout.LXC, Locks: filepath.Join(run, "lock")}, RunDir: run,
			Catalog: storage.Catalog{Tree: tree, Node: "n1", Run: host.System{}, Locks: filepath.Join(run, "storage"),
				Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}},
		}, Dir: filepath.Join(run, "create"), Templates: appliances.Store{Tree: tree, Dir: filepath.Join(run, "apl-info")},
	}
	if out, err := exec.Command("../../../contrib/guest/make-template", s.template).CombinedOutput(); err != nil {
		t.Fatalf("make-template: %v\n%s", err, out)
	}
	tasks, err := task.New(task.Options{Tree: tree, Node: "n1", LogDir: filepath.Join(run, "tasks"), Handlers: s.Handlers(), Repairs: s.Repairs(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- tasks.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return s
}

func (s scene) ask(vmid string, params map[string]string) error {
	return task.Ask(s.Context(), s.At.Tree, "n1", task.Request{Type: Create, ID: vmid, User: "root@pam", Params: params})
}

func (s scene) config(vmid string) string {
	text, err := os.ReadFile(s.At.Tree.Path("nodes/n1/lxc", vmid+".conf"))
	if err != nil {
		s.Error(err)
	}
	return string(text)
}

func TestCreatesFromATemplate(t *testing.T) {
	s := newScene(t)
	err := s.ask("101", map[string]string{
		"ostemplate": "local:vztmpl/busybox-1_amd64.tar.gz", "rootfs": "local:0", "hostname": "web", "net0": "name=eth0,bridge=vmbr0,ip=10.0.0.5/24,gw=10.0.0.1",
		"password": "secret",
	})
	if err != nil {
		t.Fatal(err)
	}
	config := s.config("101")
	for _, line := range []string{"arch: amd64\n", "hostname: web\n", "memory: 512\n", "ostype: alpine\n", "rootfs: local:101/subvol-101-disk-0.subvol,size=0", "unprivileged: 1\n"} {
		if !strings.Contains(config, line) {
			t.Errorf("the configuration lacks %q:\n%s", line, config)
		}
	}
	if strings.Contains(config, "lock:") || strings.Contains(config, "secret") {
		t.Errorf("the configuration has too much:\n%s", config)
	}
	root := filepath.Join(s.store, "images/101/subvol-101-disk-0.subvol")
	for name, want := range map[string]string{"etc/hostname": "web\n", "etc/network/interfaces": "\taddress 10.0.0.5/24\n\tgateway 10.0.0.1\n", "etc/shadow": "root:$6$"} {
		if text, err := os.ReadFile(filepath.Join(root, name)); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s = %q, %v; want %q in it", name, text, err, want)
		}
	}
	info, err := os.Stat(filepath.Join(root, "bin/busybox"))
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != 100000 {
		t.Errorf("busybox does not belong to the container's root: %v, %+v", err, info)
	}
}

func TestCreatesOnAFileSystemOfItsOwn(t *testing.T) {
	s := newScene(t)
	if err := exec.Command("losetup", "--find").Run(); err != nil {
		t.Skipf("no loop devices: %v", err)
	}
	if err := s.ask("102", map[string]string{"ostemplate": s.template, "rootfs": "local:0.1", "mp0": "local:0.05,mp=/srv/data", "mp1": "local:0,mp=/srv", "mp2": "local:0,mp=/tmp,keepattrs=1"}); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("debugfs", "-R", "stat /tmp", filepath.Join(s.store, "images/102/vm-102-disk-0.raw")).Output(); !strings.Contains(string(out), "Mode:  01777") {
		t.Errorf("got %q, %v; want the template's mode 1777 for the directory below mp2", out, err)
	}
	if c := s.config("102"); !strings.Contains(c, "rootfs: local:102/vm-102-disk-0.raw,size=") || !strings.Contains(c, "mp0: local:102/vm-102-disk-1.raw,mp=/srv/data,size=") {
		t.Error(c)
	}
	out, err := exec.Command("debugfs", "-R", "cat /etc/hostname", filepath.Join(s.store, "images/102/vm-102-disk-0.raw")).Output()
	if err != nil || string(out) != "CT102\n" {
		t.Errorf("host name %q, %v", out, err)
	}
	if entries, err := os.ReadDir(s.Dir); err != nil || len(entries) != 0 {
		t.Errorf("left mounted: %v, %v", entries, err)
	}
}

// TestNothingIsLeftOfAFailure has an archive that is no template.
func TestNothingIsLeftOfAFailure(t *testing.T) {
	s := newScene(t)
	bad := filepath.Join(s.store, "template/cache/bad.tar")
	if err := os.WriteFile(bad, []byte(strings.Repeat("no archive\n", 200)), 0o644); err != nil {
		t.Fatal(err)
	}
	err := s.ask("103", map[string]string{"ostemplate": "local:vztmpl/bad.tar", "rootfs": "local:0"})
	if err == nil || !strings.Contains(err.Error(), "not a tar archive") {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(s.At.Tree.Path("nodes/n1/lxc/103.conf")); !os.IsNotExist(err) {
		t.Errorf("the configuration is left: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(s.store, "images/103/*")); len(left) != 0 {
		t.Errorf("volumes are left: %v", left)
	}
}

func TestAFailedMountPointLeavesNothingMounted(t *testing.T) {
	s := newScene(t)
	err := s.ask("104", map[string]string{"ostemplate": s.template, "rootfs": "local:0.1", "mp0": "typo:1,mp=/d"})
	if want := "unable to create CT 104 - mp0: storage 'typo' does not exist"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
	err = s.ask("104", map[string]string{"ostemplate": s.template, "rootfs": "local:0", "mp0": "local:0,mp=/d", "mp1": "local:0,mp=/d"})
	if want := "mp1: /d is the path of mp0 too"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
	if err := s.ask("104", map[string]string{"ostemplate": s.template, "rootfs": "local:0.1"}); err != nil {
		t.Errorf("the next attempt: %v", err)
	}
}

func TestFilesOfAnExistingVolumeAreKept(t *testing.T) {
	s := newScene(t)
	own := filepath.Join(s.store, "images/105/subvol-105-disk-7.subvol/busybox")
	if err := errors.Join(os.MkdirAll(filepath.Dir(own), 0o755), os.WriteFile(own, []byte("mine"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if err := s.ask("105", map[string]string{"ostemplate": s.template, "rootfs": "local:0", "ostype": "unmanaged", "entrypoint": "/bin/sh", "mp0": "local:105/subvol-105-disk-7.subvol,mp=/bin"}); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(own); string(text) != "mine" {
		t.Errorf("the volume's file is now %.20q, %v", text, err)
	}
}
