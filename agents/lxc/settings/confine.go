package settings

import (
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/cfs/format/schema"
)

// confine says what a container's processes may not do.
func (o *Out) confine(c Container, n Node, features schema.Values) {
	s := c.Main
	if Shifted(s) && !hasRaw(s, "lxc.seccomp.profile") {
		o.Seccomp = o.rules(c, n, features)
		o.add("lxc.seccomp.profile", filepath.Join(c.Dir, "rules.seccomp"))
	}
	nesting := truth(features, "nesting")
	if !hasRaw(s, "lxc.apparmor.profile") {
		o.add("lxc.apparmor.profile", "generated")
		var raw []string
		if n.Confines("ipc/posix_mqueue") {
			raw = append(raw, "allow mqueue,")
		}
		if nesting {
			o.add("lxc.apparmor.allow_nesting", "1")
			if n.Confines("namespaces/userns_create") {
				raw = append(raw, "allow userns,")
			}
		} else {
			raw = append(raw, "deny mount -> /proc/,", "deny mount -> /sys/,")
		}
		for _, fstype := range strings.FieldsFunc(features["mount"], func(r rune) bool { return r == ';' || r == ' ' }) {
			raw = append(raw, "mount fstype="+fstype+",")
		}
		if truth(features, "fuse") {
			raw = append(raw, "mount fstype=fuse,")
		}
		if Shifted(s) { // seccomp does not see the sockets that io_uring and socketcall(2) create
			raw = append(raw, "deny network alg,")
		}
		for _, rule := range raw {
			o.add("lxc.apparmor.raw", rule)
		}
	}
	if truth(features, "fuse") {
		o.add("lxc.mount.entry", "/dev/fuse dev/fuse none bind,create=file 0 0")
	}
}

// rules are the system calls that an unprivileged container is refused, besides those
// of all containers. The numbers are those of the kernel: EPERM 1, ENOSYS 38,
// EAFNOSUPPORT 97; the kinds of files are S_IFCHR and S_IFBLK in S_IFMT. The kernel reads
// only the low 32 bits of the address family, so the rule for AF_ALG (38) ignores the others too.
func (o *Out) rules(c Container, n Node, features schema.Values) string {
	rules := []string{strings.TrimRight(n.Seccomp, "\n")}
	if !truth(features, "keyctl") {
		rules = append(rules, "keyctl errno 38")
	}
	rules = append(rules, "ioctl errno 1 [1,0x9400,SCMP_CMP_MASKED_EQ,0xff00]", "socket errno 97 [0,38,SCMP_CMP_MASKED_EQ,0xffffffff]")
	if truth(features, "mknod") {
		if !n.Has(n.Proxy) {
			o.Warnings = append(o.Warnings, "features: mknod: the node's service that creates device nodes for containers is not running, "+n.Proxy+" is missing")
			return strings.Join(rules, "\n") + "\n"
		}
		o.add("lxc.seccomp.notify.proxy", "unix:"+n.Proxy)
		o.add("lxc.seccomp.notify.cookie", strconv.FormatUint(uint64(c.VMID), 10))
		for _, kind := range []string{"8192", "24576"} {
			rules = append(rules, "mknod notify [1,"+kind+",SCMP_CMP_MASKED_EQ,61440]", "mknodat notify [2,"+kind+",SCMP_CMP_MASKED_EQ,61440]")
		}
	}
	return strings.Join(rules, "\n") + "\n"
}
