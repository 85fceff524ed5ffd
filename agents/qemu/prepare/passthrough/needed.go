package passthrough

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/layout/treefile"
)

// neededDevices returns the PCI devices that the node cannot give away, each with what it holds: a
// disk that is in use, or a network port below a cluster address.
func (n Node) neededDevices(ctx context.Context) (map[string]string, error) {
	disks, err := n.disksInUse(ctx)
	if err != nil {
		return nil, err
	}
	links, err := n.ClusterInterfaces(ctx)
	if err != nil {
		return nil, err
	}
	needed := map[string]string{}
	note := func(dirs []string, use string) {
		for _, dir := range dirs {
			for _, function := range n.functionsAbove(dir) {
				if needed[function] == "" {
					needed[function] = use
				}
			}
		}
	}
	for _, d := range disks {
		note(n.below(filepath.Join(n.Sys, "class/block", d.name)), d.use)
	}
	for _, link := range links {
		for _, port := range append(n.switchPorts(ctx, link), link) {
			note(n.below(filepath.Join(n.Sys, "class/net", port)), "the node's cluster link "+link)
		}
	}
	return needed, nil
}

// functionsAbove returns the PCI functions in the path of a device, and the parents of virtual functions.
func (n Node) functionsAbove(dir string) (functions []string) {
	for element := range strings.SplitSeq(dir, "/") {
		if pciAddress.MatchString(element) {
			functions = append(functions, element, n.physicalFunction(element))
		}
	}
	return slices.DeleteFunc(functions, func(f string) bool { return f == "" })
}

// lowerLinks are the links from a device to those that it is built on: the members of a device
// mapper or RAID device, those of a partition's disk, the ports of a bridge, bond or VLAN, and the
// controllers of an NVMe namespace with several paths.
var lowerLinks = []string{"slaves/*", "../slaves/*", "lower_*", "../nvme[0-9]*/device", "../../nvme[0-9]*/device"}

// below returns the directory of a block device or network interface, and those of all that it is built on.
func (n Node) below(device string) (dirs []string) {
	for todo := []string{device}; len(todo) > 0; todo = todo[1:] {
		dir, err := filepath.EvalSymlinks(todo[0])
		if err != nil || slices.Contains(dirs, dir) {
			continue
		}
		dirs = append(dirs, dir)
		for _, pattern := range lowerLinks {
			lower, _ := filepath.Glob(filepath.Join(dir, pattern)) // a name with special characters matches nothing
			todo = append(todo, lower...)
		}
	}
	return dirs
}

// switchPorts returns the interfaces of the Open vSwitch bridge that an interface is, or is a port
// of. The kernel does not show which they are.
func (n Node) switchPorts(ctx context.Context, link string) []string {
	if !isThere(filepath.Join(n.Sys, "class/net/ovs-system")) {
		return nil
	}
	ask := func(command, name string) []string {
		out, _ := n.Run(ctx, host.Command{Argv: []string{"ovs-vsctl", "--timeout=5", command, name}}) // it fails for other interfaces
		return strings.Fields(string(out))
	}
	return ask("list-ifaces", append(ask("iface-to-br", link), link)[0])
}

// A usedDisk is a block device by its name in sysfs, with what the node uses it for.
type usedDisk struct{ name, use string }

// disksInUse returns the block devices that are mounted, swapped to, part of an imported ZFS pool, or
// logical volumes that are open. A volume group or RAID that the node has merely activated is not in use.
func (n Node) disksInUse(ctx context.Context) (disks []usedDisk, err error) {
	if disks, err = n.mountedDisks(); err != nil {
		return nil, err
	}
	for line := range strings.Lines(attribute(filepath.Join(n.Proc, "swaps"))) {
		if path := strings.Fields(line)[0]; strings.HasPrefix(path, "/dev/") {
			disks = append(disks, usedDisk{blockName(path), "the node's swap space " + path})
		}
	}
	zfs, err1 := n.zfsDisks(ctx)
	volumes, err2 := n.openVolumes(ctx)
	return slices.Concat(disks, zfs, volumes), errors.Join(err1, err2)
}

// blockName returns the kernel's name of the block device at a path.
func blockName(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return filepath.Base(path)
}

func (n Node) mountedDisks() (disks []usedDisk, err error) {
	mounts, err := os.ReadFile(filepath.Join(n.Proc, "self/mountinfo"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(mounts)) {
		head, tail, _ := strings.Cut(line, " - ")
		mount, filesystem := strings.Fields(head), strings.Fields(tail) // ID PARENT MAJOR:MINOR ROOT DIR, and TYPE SOURCE
		if len(mount) < 5 || len(filesystem) < 2 {
			continue
		}
		name := linkName(filepath.Join(n.Sys, "dev/block", mount[2]))
		if name == "" && strings.HasPrefix(filesystem[1], "/dev/") { // btrfs has a number of its own
			name = blockName(filesystem[1])
		}
		if name == "" {
			continue
		}
		members := []string{name}
		if btrfs, _ := filepath.Glob(filepath.Join(n.Sys, "fs/btrfs/*/devices", name)); len(btrfs) > 0 {
			members = names(filepath.Dir(btrfs[0]))
		}
		for _, member := range members {
			if mount[4] == "/" {
				disks = slices.Insert(disks, 0, usedDisk{member, "the node's system disk"})
			} else {
				disks = append(disks, usedDisk{member, "the file system that is mounted on " + mount[4]})
			}
		}
	}
	return disks, nil
}

// outputOf runs a program that lists something. A node without the program has nothing to list.
func (n Node) outputOf(ctx context.Context, argv ...string) (string, error) {
	out, err := n.Run(ctx, host.Command{Argv: argv})
	if _, lookup := exec.LookPath(argv[0]); err != nil && lookup != nil {
		return "", nil
	}
	return string(out), err
}

func (n Node) zfsDisks(ctx context.Context) (disks []usedDisk, err error) {
	if !isThere(filepath.Join(n.Sys, "module/zfs")) {
		return nil, nil
	}
	out, err := n.outputOf(ctx, "zpool", "list", "-vHPL", "-o", "name")
	pool := ""
	for line := range strings.Lines(out) {
		switch fields := strings.Fields(line); {
		case len(fields) == 0:
		case strings.HasPrefix(fields[0], "/dev/"):
			disks = append(disks, usedDisk{blockName(fields[0]), "a disk of the imported ZFS pool " + pool})
		case len(fields) == 1 && !strings.HasPrefix(line, "\t"): // the lines of vdevs have all columns
			pool = fields[0]
		}
	}
	return disks, err
}

// openVolumes returns the device mapper devices that a process has open, such as a guest's disk.
func (n Node) openVolumes(ctx context.Context) (disks []usedDisk, err error) {
	if mapped, _ := filepath.Glob(filepath.Join(n.Sys, "class/block/dm-*")); len(mapped) == 0 {
		return nil, nil
	}
	out, err := n.outputOf(ctx, "dmsetup", "info", "--columns", "--noheadings", "--separator", " ", "--options", "blkdevname,open,name")
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		if len(fields) < 3 || fields[1] == "0" {
			continue
		}
		if holders := names(filepath.Join(n.Sys, "class/block", fields[0], "holders")); len(holders) == 0 {
			disks = append(disks, usedDisk{fields[0], "the volume " + fields[2] + ", which is open"})
		}
	}
	return disks, err
}

// ClusterInterfaces returns the network interfaces that have an address of a node: one of its links
// in corosync.conf, or the address of its name.
func ClusterInterfaces(ctx context.Context, tree, node string) (found []string, err error) {
	hosts := []string{node}
	content, err := treefile.ReadFile(filepath.Join(tree, corosync.File))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err == nil {
		root, err := corosync.Parse(string(content))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", corosync.File, err)
		}
		cluster, _ := corosync.Define(root) // the nodes that it could read are enough
		member, _ := cluster.Node(node)
		hosts = append(hosts, cluster.Addresses(member)...)
	}
	var own []net.IP
	for _, name := range hosts {
		addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip", name) // a name without an address names no link
		own = append(own, addresses...)
	}
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs() // it may just have been removed
		if slices.ContainsFunc(addresses, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && slices.ContainsFunc(own, network.IP.Equal)
		}) {
			found = append(found, i.Name)
		}
	}
	return found, err
}
