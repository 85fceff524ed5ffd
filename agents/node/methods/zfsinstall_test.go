package methods

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
)

// etcWith makes a root directory with files, and returns its etc.
func etcWith(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(root, "etc")
}

func contentOf(path string) string {
	content, _ := os.ReadFile(path)
	return string(content)
}

func TestZFSIsInstalledForTheRunningAndTheNextKernel(t *testing.T) {
	const (
		paragraphs = "Types: deb\r\nURIs: http://mirror.example.org/debian\r\nSuites: trixie trixie-updates\r\nComponents: main%s\r\n"
		lines      = "deb http://mirror.example.org/debian-security trixie-security main%s # ours\n# deb http://mirror.example.org/debian trixie main contrib\ndeb http://example.org/other trixie main\n"
		install    = "$ apt-get install --yes --no-remove --no-install-recommends -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confold "
	)
	etc := etcWith(t, map[string]string{"etc/os-release": "VERSION_CODENAME=trixie\n", "proc/meminfo": "MemTotal: 1048576000 kB\n",
		"proc/sys/kernel/osrelease": "6.12.9+deb13-cloud-amd64\n", "boot/vmlinuz-6.12.48+deb13-cloud-amd64": "",
		"etc/apt/sources.list.d/debian.sources": fmt.Sprintf(paragraphs, ""), "etc/apt/sources.list": fmt.Sprintf(lines, "")})
	build := func(kernel string) string {
		return fmt.Sprintf("$ dkms autoinstall -k %s\n$ modinfo -k %[1]s zfs\n", kernel)
	}
	const matches = "> version: 2.3.2-2\n$ zfs version\n> zfs-2.3.2-2\n"
	common := "$ apt-get update\n" + install + "linux-headers-cloud-amd64 linux-headers-6.12.9+deb13-cloud-amd64 linux-headers-6.12.48+deb13-cloud-amd64\n" +
		install + "zfs-dkms\n" + install + "zfsutils-linux zfs-zed cron\n" + build("6.12.9+deb13-cloud-amd64") + matches + build("6.12.48+deb13-cloud-amd64")
	run := Tasks(Options{Tree: pvefs.At(t.TempDir()), Etc: etc, Run: hosttest.New(t, common+"= 1\n"+common+matches+"$ modprobe zfs")})[zfsInstallTask]
	for _, want := range []string{"the kernel 6.12.48+deb13-cloud-amd64 has no ZFS module", "<nil>"} {
		if got := fmt.Sprint(run(t.Context(), task.Request{}, &task.Log{})); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if got := contentOf(etc+"/apt/sources.list.d/debian.sources") + contentOf(etc+"/apt/sources.list"); got != fmt.Sprintf(paragraphs+lines, " contrib", " contrib") {
			t.Errorf("got the sources\n%s\nwant contrib once in each of Debian's", got)
		}
	}
	if got := contentOf(etc + "/modprobe.d/etcpve-zfs.conf"); !strings.HasSuffix(got, "\noptions zfs zfs_arc_min=8589934592 zfs_arc_max=17179869184\n") {
		t.Errorf("with 1000 GiB of memory: got %q, want 16 GiB and a lower minimum", got)
	}
}

func TestThePackagesFromTheISOAreUsedWhileTheyFit(t *testing.T) {
	const (
		install = "$ apt-get install --yes --no-remove --no-install-recommends -o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confold "
		headers = "linux-headers-amd64 linux-headers-6.12.9-amd64"
		names   = "zfsutils-linux zfs-zed cron"
	)
	etc := etcWith(t, map[string]string{offlineZFSConfig: ""})
	offline := "-c " + filepath.Join(etc, "..", offlineZFSConfig)
	trial := "$ apt-get update " + offline + "\n" + install + headers + " zfs-dkms " + names + " --simulate " + offline + "\n"
	for _, transcript := range []string{
		trial + install + offline + " " + headers + "\n" + install + offline + " zfs-dkms\n" + install + offline + " " + names,
		trial + "= 100\n$ apt-get update\n" + install + headers + "\n" + install + "zfs-dkms\n" + install + names,
	} {
		d := domain{Options{Tree: pvefs.At(t.TempDir()), Etc: etc, Run: hosttest.New(t, transcript)}}
		if err := d.installZFSPackages(t.Context(), "amd64", []string{"6.12.9-amd64"}, &task.Log{}); err != nil {
			t.Error(err)
		}
	}
}

func TestTheZFSCacheIsLimitedUnlessItsSizeIsSet(t *testing.T) {
	const parameter, tenth = "sys/module/zfs/parameters/zfs_arc_max", "1073741824\n"
	for _, c := range []struct{ file, content, want string }{
		{"etc/modprobe.d/zfs.conf", "# options zfs zfs_arc_max=1\n", tenth},
		{"etc/modprobe.d/zfs.conf", "options zfs zfs_arc_max=0\n", "0\n"},
		{"proc/cmdline", "quiet zfs.zfs_arc_max=0\n", "0\n"},
		{parameter, "4096000000\n", "4096000000\n"},
	} {
		files := map[string]string{"proc/meminfo": "MemTotal: 10485760 kB\n", parameter: "0\n"}
		files[c.file] = c.content
		etc := etcWith(t, files)
		err := domain{Options{Etc: etc}}.limitZFSCache(&task.Log{})
		isSaved := strings.HasSuffix(contentOf(etc+"/modprobe.d/etcpve-zfs.conf"), "options zfs zfs_arc_max="+tenth)
		if got := contentOf(filepath.Join(etc, "..", parameter)); err != nil || got != c.want || isSaved != (c.want == tenth) {
			t.Errorf("%+v: got %q, saved %t, %v", c, got, isSaved, err)
		}
	}
}

func TestAKernelWithoutZFSBlocksTheRebootButNotTheShutdown(t *testing.T) {
	tree, m := resttest.NewTree(t), &manager{}
	etc := etcWith(t, map[string]string{"boot/vmlinuz-6.12.48-amd64": "", "proc/spl/kstat/zfs/tank/state": "ONLINE\n"})
	tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Etc: etc, Systemd: m, Run: hosttest.New(t, "$ modinfo -k 6.12.48-amd64 zfs\n= 1")})).Want([][3]string{
		{"POST /nodes/n1/status command=reboot", `null,"message":"node n1 would lose its ZFS pools at a reboot: the kernel 6.12.48-amd64 has no ZFS module`, ""},
		{"POST /nodes/n1/status command=shutdown", `null}`, ""},
	})
	if got := strings.Join(m.told, ", "); got != "queue start poweroff.target" {
		t.Errorf("systemd got %q, want only the shutdown", got)
	}
}
