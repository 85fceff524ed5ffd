package settings

import (
	"strings"
	"testing"

	"etcpve/agents/lxc/cgroup"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// The nodes that there are: all of version 2, all of version 1, and some of each.
var (
	v2     = cgroup.Versions{"memory": 2, "cpu": 2, "cpuset": 2, "devices": 2}
	v1     = cgroup.Versions{"memory": 1, "swap": 1, "cpu": 1, "cpuset": 1, "devices": 1}
	hybrid = cgroup.Versions{"memory": 2, "cpu": 1, "cpuset": 1, "devices": 1}
)

func build(t *testing.T, conf string, groups cgroup.Versions, c Container) (Out, error) {
	t.Helper()
	file, problems := guest.Parse(layout.LXC, 101, conf)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	c.VMID, c.Main, c.Dir = 101, file.Main, "/var/lib/lxc/101"
	return Build(c, Node{
		Shared: "/shared", Proxy: "/mknod.sock", Groups: groups, Version: 5, Seccomp: "2\ndenylist\n[all]\nkexec_load errno 1\n",
		Has:      func(file string) bool { return strings.HasPrefix(file, "/shared/debian.") || file == "/mknod.sock" },
		Confines: func(feature string) bool { return feature != "ipc/posix_mqueue" },
		Hook:     func(moment string) string { return "/do " + moment },
	})
}

// TestWhatContainersAreToLiblxc has the lines that a setting adds, or that must not be there
// ("!").
func TestWhatContainersAreToLiblxc(t *testing.T) {
	for name, c := range map[string]struct {
		conf   string
		groups cgroup.Versions
		want   string
	}{
		"privileged": {"arch: amd64\nostype: debian\nmemory: 1024\n", v2, `
lxc.cgroup.relative = 0
lxc.cgroup.dir.monitor = lxc.monitor/101
lxc.cgroup.dir.container = lxc/101
lxc.cgroup.dir.container.inner = ns
lxc.arch = amd64
lxc.include = /shared/debian.common.conf
lxc.apparmor.profile = generated
lxc.apparmor.raw = deny mount -> /proc/,
lxc.apparmor.raw = deny mount -> /sys/,
lxc.tty.max = 2
lxc.environment = TERM=linux
lxc.uts.name = CT101
lxc.cgroup2.memory.max = 1073741824
lxc.cgroup2.memory.high = 1065353216
lxc.cgroup2.memory.swap.max = 0
lxc.rootfs.path = dir:/var/lib/lxc/101/rootfs
lxc.net.0.type = empty
lxc.hook.start-host = /bin/sh -c 'echo "$LXC_PID" >&0 && read -r _'
lxc.hook.post-stop = /do post-stop
!devices.allow !lxc.idmap !lxc.seccomp.profile !lxc.init.cmd !lxc.cgroup2.cpu.max !lxc.cgroup2.cpu.weight`},
		"unprivileged": {"ostype: alpine\nunprivileged: 1\nhostname: box\n", v2, `
lxc.include = /shared/common.conf
lxc.include = /shared/userns.conf
lxc.seccomp.profile = /var/lib/lxc/101/rules.seccomp
lxc.mount.auto = sys:mixed
lxc.idmap = u 0 100000 65536
lxc.idmap = g 0 100000 65536
lxc.uts.name = box
lxc.cgroup2.memory.max = 536870912`},
		"maps alone make it unprivileged": {"lxc.idmap: u 0 200000 1000\nlxc.idmap: g 0 200000 1000\n", v2, `
lxc.include = /shared/userns.conf
lxc.seccomp.profile = /var/lib/lxc/101/rules.seccomp
lxc.idmap = u 0 200000 1000
lxc.idmap = g 0 200000 1000
!lxc.idmap = u 0 100000 65536`},
		"one rule forbids no other device": {"unprivileged: 1\nconsole: 0\nlxc.cgroup2.devices.allow: c 10:200 rwm\n", v2, `
lxc.include = /shared/userns.conf
lxc.cgroup2.devices.allow = a
lxc.cgroup2.devices.deny = c 5:1 rwm
lxc.cgroup2.devices.allow = c 10:200 rwm`},
		"much memory":       {"memory: 32768\nswap: 1024\n", v2, "lxc.cgroup2.memory.high = 34225520640\nlxc.cgroup2.memory.swap.max = 1073741824"},
		"version 1":         {"memory: 64\nswap: 16\ncpulimit: 0.5\ncpuunits: 50\n", v1, "lxc.cgroup.memory.limit_in_bytes = 67108864\nlxc.cgroup.memory.memsw.limit_in_bytes = 83886080\nlxc.cgroup.cpu.cfs_period_us = 100000\nlxc.cgroup.cpu.cfs_quota_us = 50000\nlxc.cgroup.cpu.shares = 50\n!lxc.cgroup2.memory.max"},
		"some of each":      {"memory: 64\ncpulimit: 2\n", hybrid, "lxc.cgroup2.memory.max = 67108864\nlxc.cgroup.cpu.cfs_quota_us = 200000"},
		"version 2":         {"cpulimit: 1.5\ncpuunits: 50000\n", v2, "lxc.cgroup2.cpu.max = 150000 100000\nlxc.cgroup2.cpu.weight = 10000"},
		"nesting":           {"features: nesting=1,fuse=1,mount=nfs;cifs\n", v2, "lxc.apparmor.allow_nesting = 1\nlxc.apparmor.raw = allow userns,\nlxc.apparmor.raw = mount fstype=nfs,\nlxc.apparmor.raw = mount fstype=cifs,\nlxc.apparmor.raw = mount fstype=fuse,\nlxc.mount.entry = /dev/fuse dev/fuse none bind,create=file 0 0\n!deny mount"},
		"entry point":       {"entrypoint: /bin/app --serve\n", v2, "lxc.mount.entry = shm dev/shm tmpfs rw,nosuid,nodev,create=dir 0 0\nlxc.mount.auto = cgroup:ro:force\nlxc.init.cmd = /bin/app --serve\nlxc.net.0.flags = up"},
		"no console":        {"console: 0\ntty: 0\n", v2, "lxc.tty.dir = \nlxc.console.path = none\nlxc.cgroup2.devices.deny = c 5:1 rwm\nlxc.tty.max = 0"},
		"raw lines last":    {"lxc.uts.name: other\nlxc.environment.runtime: A=b\nlxc.cgroup2.cpuset.cpus: 0\n", v1, "lxc.uts.name = CT101\nlxc.uts.name = other\nlxc.environment = A=b\nlxc.cgroup.cpuset.cpus = 0"},
		"no AF_ALG":         {"unprivileged: 1\n", v2, "lxc.apparmor.raw = deny network alg,"},
		"privileged AF_ALG": {"", v2, "!network"},
		"own AppArmor":      {"lxc.apparmor.profile: unconfined\n", v2, "lxc.apparmor.profile = unconfined\n!generated !lxc.apparmor.raw"},
		"sys may be used":   {"unprivileged: 1\nfeatures: force_rw_sys=1\n", v2, "!sys:mixed"},
	} {
		out, err := build(t, c.conf, c.groups, Container{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		rest := out.Text()
		for line := range strings.SplitSeq(strings.TrimSpace(c.want), "\n") {
			if strings.HasPrefix(line, "!") {
				for word := range strings.SplitSeq(line[1:], " !") {
					if strings.Contains(out.Text(), word) {
						t.Errorf("%s: %q is there:\n%s", name, word, out.Text())
					}
				}
				continue
			}
			_, behind, found := strings.Cut("\n"+rest, "\n"+line+"\n")
			if !found {
				t.Errorf("%s: %q is missing, or not in its order:\n%s", name, line, out.Text())
				break
			}
			rest = behind
		}
	}
}

func TestSystemCallsThatAreRefused(t *testing.T) {
	out, err := build(t, "unprivileged: 1\n", v2, Container{})
	if want := "2\ndenylist\n[all]\nkexec_load errno 1\nkeyctl errno 38\nioctl errno 1 [1,0x9400,SCMP_CMP_MASKED_EQ,0xff00]\nsocket errno 97 [0,38,SCMP_CMP_MASKED_EQ,0xffffffff]\n"; err != nil || out.Seccomp != want {
		t.Errorf("%v\n%s\nwant\n%s", err, out.Seccomp, want)
	}
	out, err = build(t, "unprivileged: 1\nfeatures: keyctl=1,mknod=1\n", v2, Container{})
	if err != nil || strings.Contains(out.Seccomp, "keyctl") || !strings.Contains(out.Seccomp, "mknodat notify [2,24576,SCMP_CMP_MASKED_EQ,61440]") || !strings.Contains(out.Text(), "lxc.seccomp.notify.cookie = 101\n") {
		t.Errorf("%v\n%s%s", err, out.Text(), out.Seccomp)
	}
}

func TestDevicesMayBeUsed(t *testing.T) {
	out, err := build(t, "", v1, Container{CPUs: "0,2", Devices: []Device{{Major: 10, Minor: 200}, {Block: true, Major: 7, DenyWrite: true}}})
	for _, want := range []string{"lxc.cgroup.devices.allow = c 10:200 rw\n", "lxc.cgroup.devices.allow = b 7:0 r\nlxc.cgroup.devices.deny = b 7:0 w\n", "lxc.cgroup.cpuset.cpus = 0,2\n"} {
		if err != nil || !strings.Contains(out.Text(), want) {
			t.Errorf("%v: no %q in\n%s", err, want, out.Text())
		}
	}
}

func TestUsersMappedTwiceAreRefused(t *testing.T) {
	if _, err := build(t, "lxc.idmap: u 0 100000 10\nlxc.idmap: u 5 200000 10\n", v2, Container{}); err == nil || !strings.Contains(err.Error(), "is also mapped by entry 'u 0 100000 10'") {
		t.Error(err)
	}
}
