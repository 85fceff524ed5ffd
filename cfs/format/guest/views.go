package guest

import (
	"fmt"
	"slices"
	"strconv"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A Net is one network card of a virtual machine or container.
type Net struct {
	Kind    layout.Kind
	Key     string
	Index   int
	Model   string // virtual machines: virtio, e1000, …
	Name    string // containers: the name inside
	MAC     string
	Bridge  string
	Options schema.Values // all settings, those above included
}

// ParseNet reads the value of one netN. String writes its unknown parts and values back. It fails for a value
// without a known model or a name, such as the empty one of a card that was removed.
func ParseNet(kind layout.Kind, key, value string) (Net, error) {
	series, index, ok := Series(key)
	p := Keys(kind)[key]
	if !ok || series != "net" || p == nil {
		return Net{}, fmt.Errorf("%s: not a network card", key)
	}
	options, err := p.Format.Keys.Read(value) // Check and StartError report unknown values
	if options["model"] == "" && options["name"] == "" {
		return Net{}, fmt.Errorf("%s: %w", key, err)
	}
	return Net{
		Kind: kind, Key: key, Index: index, Options: options,
		Model: options["model"], Name: options["name"], Bridge: options["bridge"],
		MAC: options["macaddr"] + options["hwaddr"],
	}, nil
}

// String returns the value in canonical form.
func (n Net) String() string { return Keys(n.Kind)[n.Key].Format.Keys.Print(n.Options) }

// Nets returns the network cards of a section by number.
func Nets(kind layout.Kind, s *Section) []Net {
	var nets []Net
	for _, key := range s.Series("net") {
		if n, err := ParseNet(kind, key, s.Get(key)); err == nil {
			nets = append(nets, n)
		}
	}
	return nets
}

// Series returns the keys of a numbered setting that are there, by number.
func (s *Section) Series(name string) []string {
	var keys []string
	for key := range s.values {
		if series, _, ok := Series(key); ok && series == name {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b string) int {
		_, i, _ := Series(a)
		_, j, _ := Series(b)
		return i - j
	})
	return keys
}

// DefaultBoot returns what a new virtual machine boots from if nobody says: its
// first disk, its first CD-ROM drive, its first network card.
func DefaultBoot(s *Section) []string {
	var disk, cdrom, devices []string
	for _, v := range Volumes(layout.QEMU, s) {
		switch {
		case v.Bus == "efidisk" || v.Bus == "tpmstate":
		case v.IsCDROM():
			cdrom = append(cdrom, v.Key)
		default:
			disk = append(disk, v.Key)
		}
	}
	for _, kind := range [][]string{disk, cdrom, s.Series("net")} {
		if len(kind) > 0 {
			devices = append(devices, kind[0])
		}
	}
	return devices
}

// Memory returns the memory in MiB.
func Memory(kind layout.Kind, s *Section) int {
	if memory, err := s.Values(kind, "memory"); err == nil && memory != nil {
		if n, err := strconv.Atoi(memory["current"]); err == nil {
			return n
		}
	}
	return s.Int(kind, "memory")
}

// Int returns a whole number, or its default, or 0.
func (s *Section) Int(kind layout.Kind, key string) int {
	text, ok := s.Lookup(key)
	if !ok {
		text = defaultOf(kind, key)
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return n
}

// Bool returns a boolean, or its default, or false.
func (s *Section) Bool(kind layout.Kind, key string) bool {
	text, ok := s.Lookup(key)
	if !ok {
		text = defaultOf(kind, key)
	}
	truth, _ := schema.ParseBool(text)
	return truth
}

// defaultOf returns the value that holds when a setting is absent; for a
// property string it is the one of its bare key.
func defaultOf(kind layout.Kind, key string) string {
	p := Keys(kind)[key]
	if p == nil {
		return ""
	}
	for _, inner := range p.Format.Keys {
		if inner.DefaultKey {
			p = inner
		}
	}
	if p.Default == nil {
		return ""
	}
	return fmt.Sprint(p.Default)
}

// Tags returns the tags in the order written.
func (s *Section) Tags() []string { return schema.SplitList(s.Get("tags")) }
