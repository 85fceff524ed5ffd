package methods

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// hardware are the methods about devices that guests can have.
func (d domain) hardware() []method.Method {
	see := method.OneOn("/", "Sys.Audit", "Sys.Modify")
	const one = "GET /nodes/{node}/hardware/pci/{pci-id-or-mapping}"
	return []method.Method{
		{At: "GET /nodes/{node}/hardware", Text: "List the API paths for the node's hardware.", Below: "type"},
		{At: "GET /nodes/{node}/hardware/pci", Text: "List the PCI devices of a node.", OnNode: true, Do: listPCI, Needs: see, Below: "id", Columns: "id class vendor_name device_name iommugroup", Keys: schema.Keys{
			"pci-class-blacklist": schema.Named("string-list").Else("05;06;0b").Help("Omit devices whose PCI class code starts with one of these prefixes."),
			"verbose":             schema.Bool().Else(1).Help("Include details such as vendor and device names, not only the IDs."),
		}},
		{At: one, Text: "List the API paths for a PCI device.", Below: "method"},
		{At: one + "/mdev", Text: "List the mediated device (mdev) types that a PCI device offers.", OnNode: true, Do: d.mediated, Authorize: maySeeMediated},
		{At: "GET /nodes/{node}/hardware/usb", Text: "List the USB devices of a node.", OnNode: true, Do: listUSB, Needs: method.On("/", "Sys.Modify"), Columns: "busnum devnum vendid prodid manufacturer product"},
	}
}

const pciDevices, usbDevices = "/sys/bus/pci/devices", "/sys/bus/usb/devices"

// said is what a file of the kernel says, "" where there is none.
func said(parts ...string) string {
	text, _ := os.ReadFile(filepath.Join(parts...)) // not every device says everything
	return strings.TrimSpace(string(text))
}

// names of vendors and devices, by "VENDOR" and "VENDOR:DEVICE", as pci.ids(5) has them.
func pciNames() map[string]string {
	all, vendor := map[string]string{}, ""
	for line := range strings.SplitSeq(said("/usr/share/misc/pci.ids"), "\n") {
		switch {
		case line == "" || line[0] == '#' || strings.HasPrefix(line, "\t\t"):
		case line[0] == 'C':
			return all
		case line[0] == '\t':
			id, name, _ := strings.Cut(line[1:], "  ")
			all[vendor+":"+id] = name
		default:
			id, name, _ := strings.Cut(line, "  ")
			vendor = id
			all[id] = name
		}
	}
	return all
}

func listPCI(_ context.Context, c *method.Call) (any, error) {
	entries, err := os.ReadDir(pciDevices)
	all := []method.Record{}
	if os.IsNotExist(err) { // a machine without PCI
		return all, nil
	}
	hidden := schema.SplitList(c.Values["pci-class-blacklist"])
	if !c.Has("pci-class-blacklist") {
		hidden = []string{"05", "06", "0b"}
	}
	verbose := !c.Has("verbose") || c.Bool("verbose")
	names := map[string]string{}
	if verbose {
		names = pciNames()
	}
	for _, e := range entries {
		get := func(name string) string { return said(pciDevices, e.Name(), name) }
		class := get("class")
		if slices.ContainsFunc(hidden, func(begin string) bool { return strings.HasPrefix(strings.TrimPrefix(class, "0x"), begin) }) {
			continue
		}
		r := method.Record{"id": e.Name()}
		if !verbose {
			all = append(all, r)
			continue
		}
		group := -1
		if to, err := os.Readlink(filepath.Join(pciDevices, e.Name(), "iommu_group")); err == nil {
			if n, err := strconv.Atoi(filepath.Base(to)); err == nil {
				group = n
			}
		}
		vendor, device := get("vendor"), get("device")
		r["class"], r["vendor"], r["device"], r["iommugroup"] = class, vendor, device, group
		r.Put("vendor_name", names[strings.TrimPrefix(vendor, "0x")])
		r.Put("device_name", names[strings.TrimPrefix(vendor, "0x")+":"+strings.TrimPrefix(device, "0x")])
		r.Put("subsystem_vendor", get("subsystem_vendor"))
		r.Put("subsystem_device", get("subsystem_device"))
		if offersMediated(filepath.Join(pciDevices, e.Name())) {
			r["mdev"] = 1
		}
		all = append(all, r)
	}
	return all, err
}

// mediated lists the types of a device, or of those that a mapping has on this node.
func (d domain) mediated(_ context.Context, c *method.Call) (any, error) {
	id := c.Values["pci-id-or-mapping"]
	devices := []string{id}
	if !strings.Contains(id, ":") {
		devices = nil
		text, err := d.Tree.ReadFile("mapping/pci.cfg")
		if err != nil && !os.IsNotExist(err) {
			return nil, err
		}
		for _, s := range section.Parse(definitions.PCIMappings, "mapping/pci.cfg", string(text), true).Sections {
			for _, entry := range s.Values["map"] {
				if at, err := definitions.PCIMappings.Base["map"].Items.Format.Keys.Parse(entry); err == nil && s.ID == id && at["node"] == d.Node {
					devices = append(devices, schema.SplitList(at["path"])...)
				}
			}
		}
	}
	all := []method.Record{}
	for _, device := range devices {
		if !filepath.IsLocal(device) {
			return nil, method.BadParameter(map[string]string{"pci-id-or-mapping": "no such device"})
		}
		types, err := mediatedTypes(filepath.Join(pciDevices, device))
		if err != nil {
			return nil, err
		}
		all = append(all, types...)
	}
	return all, nil
}

// Where a PCI device lists its types: in the kernel's directory, or in a table of NVIDIA's newer drivers.
const mdevTypes, vgpuTypes = "mdev_supported_types", "nvidia/creatable_vgpu_types"

func offersMediated(device string) bool {
	return slices.ContainsFunc([]string{mdevTypes, vgpuTypes}, func(name string) bool {
		_, err := os.Stat(filepath.Join(device, name))
		return err == nil
	})
}

// mediatedTypes returns the types that the directory of a PCI device lists.
func mediatedTypes(device string) (all []method.Record, err error) {
	types := filepath.Join(device, mdevTypes)
	entries, err := os.ReadDir(types)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	for _, e := range entries {
		available, _ := strconv.Atoi(said(types, e.Name(), "available_instances")) // 0 for what is no number
		r := method.Record{"type": e.Name(), "available": available, "description": said(types, e.Name(), "description")}
		r.Put("name", said(types, e.Name(), "name"))
		all = append(all, r)
	}
	// Below a heading are lines such as "941   : NVIDIA RTX6000-Ada-1Q". A virtual function becomes one virtual GPU.
	for line := range strings.Lines(said(device, vgpuTypes)) {
		id, name, _ := strings.Cut(line, ":")
		if number, err := strconv.Atoi(strings.TrimSpace(id)); err == nil {
			all = append(all, method.Record{"type": "nvidia-" + strconv.Itoa(number), "available": 1, "description": "", "name": strings.TrimSpace(name)})
		}
	}
	return all, nil
}

func listUSB(context.Context, *method.Call) (any, error) {
	entries, err := os.ReadDir(usbDevices)
	all := []method.Record{}
	if os.IsNotExist(err) {
		return all, nil
	}
	for _, e := range entries {
		get := func(name string) string { return said(usbDevices, e.Name(), name) }
		if get("idVendor") == "" { // an interface of a device
			continue
		}
		number := func(text string, base int) int64 {
			n, _ := strconv.ParseInt(text, base, 64) // 0 where the kernel says nothing
			return n
		}
		_, path, ported := strings.Cut(e.Name(), "-")
		r := method.Record{"busnum": number(get("busnum"), 10), "devnum": number(get("devnum"), 10), "class": number(get("bDeviceClass"), 16), "speed": get("speed"),
			"vendid": get("idVendor"), "prodid": get("idProduct"), "level": strings.Count(path, ".") + method.Flag(ported), "port": number(path[strings.LastIndexByte(path, '.')+1:], 10)}
		if ported {
			r["usbpath"] = path
		}
		for key, name := range map[string]string{"manufacturer": "manufacturer", "product": "product", "serial": "serial"} {
			r.Put(key, get(name))
		}
		all = append(all, r)
	}
	return all, err
}

// maySeeMediated lets those list the mdev types who may see all hardware, or the mapping that is asked for.
func maySeeMediated(c *method.Call) error {
	id := c.Values["pci-id-or-mapping"]
	if isMapping := !strings.Contains(id, ":"); isMapping && c.Can("/mapping/pci/"+id, "Mapping.Use", "Mapping.Modify", "Mapping.Audit") {
		return nil
	}
	return c.May(method.Need{Path: "/", Privileges: []string{"Sys.Audit", "Sys.Modify"}, Any: true})
}
