package nextstart

import (
	"cmp"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A resource is what a key gives to a guest: a volume, a MAC address or a device of the node.
type resource struct {
	id   string // the same for every spelling; "" if the key has none
	noun string

	isShareable bool // it is usual under two keys at once, like a directory that is mounted at two paths
	isCDImage   bool
}

// mayBeSame compares the IDs of two resources. A path may be a volume on a storage, which gives the file or device its name.
func mayBeSame(a, b string) bool {
	if path.IsAbs(a) == path.IsAbs(b) {
		return a == b
	}
	name := func(id string) string { return id[strings.LastIndexAny(id, ":/")+1:] }
	isVolume := inventory.NamedAfter(a) != 0 || inventory.NamedAfter(b) != 0
	return isVolume && name(a) == name(b)
}

// cloudInitID stands for a VM's only cloud-init drive, whether or not its volume exists yet.
const cloudInitID = "cloud-init drive"

// resourceOf returns the resource that a setting names.
func resourceOf(kind layout.Kind, key, value string) resource {
	rule := guest.Keys(kind)[key]
	if rule == nil || value == "" {
		return resource{}
	}
	if guest.IsVolume(kind, key) {
		return volumeOf(kind, key, value)
	}
	switch series, _, _ := guest.Series(key); series {
	case "net":
		card, _ := guest.ParseNet(kind, key, value) // one that cannot be read has no address
		return resource{id: canonical(card.MAC), noun: "MAC address"}
	case "dev", "usb":
		options, _ := rule.Format.Keys.Read(value) // it returns the parts that it knows in spite of an error
		if device := cmp.Or(options["path"], options["mapping"], options["host"]); device != "spice" {
			return resource{id: canonical(device), noun: "device", isShareable: true} // two USB devices may have one product ID
		}
	}
	return resource{}
}

func volumeOf(kind layout.Kind, key, value string) resource {
	v, err := guest.ParseVolume(kind, key, value)
	if err != nil { // its options contradict each other
		v = guest.Volume{Volume: guest.BareVolume(value)}
	}
	if v.IsCloudInit() && kind == layout.QEMU {
		return resource{id: cloudInitID, noun: "volume"}
	}
	if _, exists := inventory.MentionOf(v); !exists {
		return resource{}
	}
	isBindMount := kind == layout.LXC && path.IsAbs(v.Volume)
	return resource{id: canonical(v.Volume), noun: "volume", isShareable: isBindMount, isCDImage: v.IsCDROM()}
}

// attachedResource is resourceOf for a setting in effect. A CD image may change drives at any time.
func attachedResource(kind layout.Kind, key, value string) resource {
	if r := resourceOf(kind, key, value); !r.isCDImage {
		return r
	}
	return resource{}
}

// wantedResources returns the IDs of the resources of the next start, by key. A request for a new
// volume that has replaced the line of a disk stands for that disk.
func (g Guest) wantedResources() map[string]string {
	ids := map[string]string{}
	for key, value := range g.Wanted {
		if id := resourceOf(g.Kind, key, value).id; id != "" {
			ids[key] = id
		}
	}
	if g.File == nil {
		return ids
	}
	for _, b := range slices.Concat(job.Rebindable(g.File, g.Record), job.Relocations(g.File, g.Record)) {
		if !b.Earlier.IsCloudInit() {
			ids[b.Wish.Key] = canonical(b.Earlier.Volume)
		}
	}
	return ids
}

// rawKeys have the text that is passed to QEMU or liblxc as it is.
var rawKeys = map[layout.Kind]string{layout.QEMU: "args", layout.LXC: "lxc"}

// looseMentions returns the words that may be resources in lines without a known syntax, each with
// its place: those under unknown keys, and those that are new in the raw settings.
func (g Guest) looseMentions() map[string]string {
	places, raw := map[string]string{}, rawKeys[g.Kind]
	for _, id := range possibleIDs(g.Wanted[raw]) {
		places[id] = "in its raw settings"
	}
	for _, id := range possibleIDs(g.InEffect[raw]) {
		delete(places, id)
	}
	isCurrent := true // the section is the main or the pending one
	for _, line := range text.Lines(string(g.Text)) {
		content := strings.TrimSpace(line.Words())
		if strings.HasPrefix(content, "[") {
			isCurrent = strings.EqualFold(content, pendingHeaders[g.Kind])
		}
		key, value, _ := strings.Cut(content, ":")
		if !isCurrent || !isUnknownKey(g.Kind, strings.ToLower(key)) {
			continue
		}
		for _, id := range possibleIDs(value) {
			places[id] = fmt.Sprintf("in line %d under the unknown key '%s'", line.Number, key)
		}
	}
	return places
}

func isUnknownKey(kind layout.Kind, key string) bool {
	isOtherLine := strings.HasPrefix(key, "#") || strings.HasPrefix(key, "lxc.") || key == "delete"
	return !isOtherLine && guest.FileKeys(kind)[key] == nil
}

// possibleIDs returns the ID of each resource that a value without a known syntax may name.
func possibleIDs(value string) (ids []string) {
	withBlanks := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == '=' }) // as a path may have
	for _, word := range slices.Concat(words(value), withBlanks) {
		ids = append(ids, canonical(strings.TrimSpace(word)))
		if guest.IsCloudInit(word) {
			ids = append(ids, cloudInitID)
		}
	}
	return ids
}

// words splits a property string, a list or a command line.
func words(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(",;= \t\n\"'", r) })
}

// canonical returns the one spelling of a MAC address or a path, and any other word as it is.
func canonical(word string) string {
	if mac, err := net.ParseMAC(word); err == nil {
		return mac.String()
	}
	if path.IsAbs(word) {
		return path.Clean(word)
	}
	return word
}

// mountPath returns where a container has a mount point, and "" for every other setting.
func mountPath(kind layout.Kind, key, value string) string {
	v, err := guest.ParseVolume(kind, key, value)
	if err != nil || v.Bus != "mp" {
		return ""
	}
	return v.MountPath()
}
