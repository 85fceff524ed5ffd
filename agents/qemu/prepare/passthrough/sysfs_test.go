package passthrough

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// A machine is a sysfs and a procfs in a temporary directory, which react to writes as the kernel does.
type machine struct {
	*testing.T
	Node
	active   map[uint32]VM
	links    []string // of the cluster
	others   []string // interfaces with other addresses
	groups   map[string]string
	outputs  map[string]string // of commands, by their first two words
	resets   []string
	stubborn string // a function that vfio-pci refuses
}

func newMachine(t *testing.T) *machine {
	m := &machine{T: t, active: map[uint32]VM{}, outputs: map[string]string{}}
	m.Node = Node{
		Sys: t.TempDir(), Proc: t.TempDir(), Dir: t.TempDir(), Run: m.run, write: m.react,
		ActiveVMs:           func() (map[uint32]VM, error) { return maps.Clone(m.active), nil },
		ClusterInterfaces:   func(context.Context) ([]string, error) { return m.links, nil },
		AddressedInterfaces: func() ([]string, error) { return m.others, nil },
		VolumeGroups:        func() (map[string]string, error) { return m.groups, nil },
	}
	m.put(filepath.Join(m.Proc, "self/mountinfo"), "")
	return m
}

func (m *machine) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *machine) sys(path string) string { return filepath.Join(m.Sys, path) }

func (m *machine) put(path, content string) {
	m.must(os.MkdirAll(filepath.Dir(path), 0o755))
	m.must(os.WriteFile(path, []byte(content), 0o644))
}

func (m *machine) link(path, target string) {
	m.must(os.MkdirAll(filepath.Dir(path), 0o755))
	m.must(os.MkdirAll(target, 0o755))
	m.must(os.Symlink(target, path))
}

// card adds a PCI function. The group 0 is none.
func (m *machine) card(function string, group int, driver string) {
	dir := m.sys("devices/pci0000:00/" + function)
	m.link(m.path(function, ""), dir)
	for name, value := range map[string]string{"class": "0x020000", "vendor": "0x8086", "driver_override": "(null)", "reset": ""} {
		m.put(filepath.Join(dir, name), value+"\n")
	}
	if driver != "" {
		m.link(filepath.Join(dir, "driver"), m.sys("bus/pci/drivers/"+driver))
	}
	if groupDir := m.sys(fmt.Sprint("kernel/iommu_groups/", group)); group != 0 {
		m.link(filepath.Join(dir, "iommu_group"), groupDir)
		m.link(filepath.Join(groupDir, "devices", function), dir)
	}
}

// child adds a block device or network interface below a function, or a virtual one below "".
func (m *machine) child(class, path, function string, lower ...string) {
	dir := m.sys(filepath.Join("devices/virtual", class, path))
	if function != "" {
		dir = m.sys(filepath.Join("devices/pci0000:00", function, class, path))
	}
	m.link(m.sys(filepath.Join("class", class, filepath.Base(path))), dir)
	for _, name := range lower {
		m.link(dir+map[string]string{"block": "/slaves/", "net": "/lower_"}[class]+name, m.sys(filepath.Join("class", class, name)))
	}
}

func (m *machine) run(_ context.Context, c host.Command) ([]byte, error) {
	if c.Argv[0] == "modprobe" {
		return nil, os.MkdirAll(m.sys("bus/pci/drivers/"+c.Argv[1]), 0o755)
	}
	return []byte(m.outputs[strings.Join(c.Argv, " ")] + m.outputs[c.Argv[0]]), nil
}

func (m *machine) react(path, value string) error {
	dir := filepath.Dir(path)
	if !isThere(dir) {
		return syscall.ENOENT
	}
	count := func(kind string, by int) {
		left, _ := strconv.Atoi(attribute(filepath.Join(kind, "available_instances")))
		m.put(filepath.Join(kind, "available_instances"), strconv.Itoa(left+by))
	}
	switch filepath.Base(path) {
	case "unbind":
		return os.Remove(m.path(value, "driver"))
	case "bind":
		driver := filepath.Base(dir)
		if m.driver(value) != "" || attribute(m.path(value, "driver_override")) != driver || driver == vfio && value == m.stubborn {
			return syscall.EINVAL
		}
		return os.Symlink(dir, m.path(value, "driver"))
	case "reset":
		m.resets = append(m.resets, filepath.Base(dir))
	case "create":
		m.link(m.mediatedPath(value), filepath.Join(dir, "../..", value))
		m.link(filepath.Join(m.mediatedPath(value), "mdev_type"), dir)
		count(dir, -1)
	case "remove":
		kind, _ := os.Readlink(filepath.Join(dir, "mdev_type"))
		device, _ := os.Readlink(dir)
		count(kind, 1)
		m.must(os.RemoveAll(device))
		return os.Remove(dir)
	default:
		m.put(path, value)
	}
	return nil
}

// whole asks for one of some devices; the functions of one are separated by semicolons.
func whole(key string, choices ...string) cmdline.PCIRequest {
	r := cmdline.PCIRequest{Key: key}
	for _, c := range choices {
		r.Choices = append(r.Choices, strings.Split(c, ";"))
	}
	return r
}

// start acquires devices as the agent does, and returns them or the error as text.
func (m *machine) start(vmid uint32, requests ...cmdline.PCIRequest) string {
	m.active[vmid] = VM{}
	devices, _, err := m.Acquire(m.Context(), vmid, requests)
	if err != nil {
		m.stop(vmid)
		return err.Error()
	}
	var got []string
	for _, r := range requests {
		got = append(got, strings.Join(devices[r.Key].Functions, ";"))
	}
	return strings.Join(got, " ")
}

func (m *machine) stop(vmid uint32) {
	m.must(m.Release(m.Context(), vmid))
	delete(m.active, vmid)
}

func (m *machine) expect(got, want string) {
	m.Helper()
	if got != want {
		m.Errorf("got  %s\nwant %s", got, want)
	}
}

func (m *machine) drivers(functions ...string) string {
	var all []string
	for _, f := range functions {
		all = append(all, m.driver(f))
	}
	return strings.Join(all, " ")
}
