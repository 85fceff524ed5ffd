package format

import (
	"slices"
	"strings"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/text"
)

// Scan returns the objects that the file at path defines and refers to. Lines that cannot
// be read are skipped.
func Scan(path, content string) Contents {
	f, ok := FileOf(path)
	if !ok || f.scan == nil {
		return Contents{}
	}
	s := scanner{content: content, lines: text.Lines(content), at: Place{File: path}}
	s.path, _ = f.match(path)
	f.scan(&s)
	return s.Contents
}

// A key is a setting that names objects.
type key struct {
	name     string
	in       string // only in sections of this type; "" for all
	option   string // the value is a property string, and this option of it names the object
	unnamed  bool   // the option's name may be left out
	to       Kind
	onDelete OnDelete
	need     Need
	last     lastItem
}

// sectionID stands for the ID in a section's header.
const sectionID = ""

// lastItem says what is deleted with the last member of a list.
type lastItem uint8

const (
	dropSection lastItem = iota
	selectAll            // the line, and a backup job that selects nothing else gets "all 1", which exclude implied
	dropLine
)

// A scanner collects the contents of one file.
type scanner struct {
	Contents
	content string
	lines   []text.Line
	path    pathParts
	at      Place // the position being scanned
}

func (s *scanner) define(kind Kind, id string) {
	s.Defines = append(s.Defines, Definition{Object{kind, id}, s.at})
}

func (s *scanner) refer(kind Kind, name span, onDelete OnDelete, need Need, cut removal) {
	id := name.text
	if kind == SecurityGroup || kind == Alias {
		id = strings.ToLower(id)
	}
	if id != "" {
		s.Refers = append(s.Refers, Reference{Object{kind, id}, s.at, onDelete, need, name, cut})
	}
}

// line moves to a line and returns its text.
func (s *scanner) line(number int, key string) span {
	s.at.Line, s.at.Key = number, key
	return span{text: s.lines[number-1].Text}
}

// value moves to a line and returns the value with which it ends. Parsers read a no-break space
// as a blank, so such a value begins where its first word does.
func (s *scanner) value(number int, key, value string) span {
	line := s.line(number, key)
	if i := strings.LastIndex(line.text, value); i >= 0 {
		return line.slice(i, i+len(value))
	}
	first, _, _ := strings.Cut(value, " ")
	return line.slice(max(0, strings.LastIndex(line.text, first)), len(line.text)).trimmed()
}

func (s *scanner) thisLine() removal { return removal{first: s.at.Line, last: s.at.Line} }

// ownedByGuest notes that the file belongs to the guest in its path, and goes with it.
func (s *scanner) ownedByGuest() {
	s.refer(Guest, span{text: s.path.vmid}, Remove, Optional, removal{})
}

// onNode notes that the file is in a node's directory.
func (s *scanner) onNode() { s.refer(Node, span{text: s.path.node}, Warn, Needed, removal{}) }

// setting notes the references in the value of a key. Emptied is what goes with the last of them.
func (s *scanner) setting(k key, value span, emptied removal) {
	items := value.items()
	if k.option != "" {
		option, _ := value.option(k.option, k.unnamed)
		items = []span{option}
	}
	for _, item := range items {
		s.refer(k.to, nameIn(k.to, item), k.onDelete, k.need, fromList(items, item, emptied))
	}
}

// nameIn returns the object's name in a value such as "n1:2" (a node with a priority),
// "nas:iso/a.iso", "vm:100" or "100-0" (a replication job).
func nameIn(kind Kind, item span) span {
	before, after, found := item.cut(":")
	switch kind {
	case Node, Storage:
		return before
	case Guest, HAResource:
		if found {
			return after
		}
		vmid, _, _ := item.cut("-")
		return vmid
	case CPUModel:
		if name, custom := item.cutPrefix("custom-"); custom {
			return name
		}
		return span{}
	}
	return item
}

func (s *scanner) sections(d *section.Definition, defines Kind, keys []key) {
	for _, sec := range section.ParseDocument(s.content, d.Bare).Sections {
		s.at.Owner = sec.ID
		id := s.value(sec.Line, sec.Type, sec.ID)
		if defines != "" && (defines != Target || sec.Type != "matcher") {
			s.define(defines, sec.ID)
		}
		s.fixedOptions(d.Types[sec.Type], defines, sec)
		whole := s.wholeSection(sec)
		keys := slices.DeleteFunc(slices.Clone(keys), func(k key) bool { return k.in != "" && k.in != sec.Type })
		for _, k := range keys {
			if k.name == sectionID {
				s.setting(k, id, whole)
			}
		}
		for _, e := range sec.Entries {
			for _, k := range keys {
				if k.name == e.Key {
					value := s.value(e.Line, e.Key, e.Value)
					s.setting(k, value, s.emptied(k, sec, whole))
				}
			}
		}
	}
}

func (s *scanner) fixedOptions(t *section.Type, kind Kind, sec section.Section) {
	if t == nil || kind == ReplicationJob { // its agent changes the target when the guest moves
		return
	}
	first := len(s.Fixed)
	for name, option := range t.Options {
		if !option.Fixed {
			continue
		}
		f := Fixed{Place: Place{s.at.File, sec.Line, name, sec.ID}, Of: sec.Type + " " + Object{kind, sec.ID}.String()}
		if i := slices.IndexFunc(sec.Entries, func(e section.Entry) bool { return e.Key == name }); i >= 0 {
			f.Line, f.Value = sec.Entries[i].Line, sec.Entries[i].Value
		} else if kind == Storage && name == "path" { // writing the default down changes nothing
			f.Value = definitions.DefaultStoragePath(sec.Type, sec.ID)
		}
		s.Fixed = append(s.Fixed, f)
	}
	slices.SortFunc(s.Fixed[first:], func(a, b Fixed) int { return strings.Compare(a.Key, b.Key) })
}

// wholeSection returns the lines of a section, with the empty line after it.
func (s *scanner) wholeSection(sec section.Section) removal {
	last := sec.Line
	if n := len(sec.Entries); n > 0 {
		last = sec.Entries[n-1].Line
	}
	if last < len(s.lines) && s.lines[last].Text == "" {
		last++
	}
	return removal{first: sec.Line, last: last}
}

// emptied returns what is deleted with the last member of the list on this line.
func (s *scanner) emptied(k key, sec section.Section, whole removal) removal {
	if k.last == dropSection {
		return whole
	}
	cut := s.thisLine()
	if k.last == selectAll && sec.All("all") == nil && sec.All("pool") == nil && sec.All("vmid") == nil {
		cut.instead = "\tall 1"
	}
	return cut
}

func (s *scanner) corosync() {
	root, err := corosync.Parse(s.content)
	if err != nil {
		return
	}
	d, _ := corosync.Define(root) // the nodes that could be read
	for _, n := range d.Nodes {
		if !n.Witness {
			s.define(Node, n.Name)
		}
	}
}

func (s *scanner) nodeConfig() {
	s.onNode()
	for _, setting := range settings.Parse(s.content).Settings() {
		if strings.HasPrefix(setting.Key, "acmedomain") {
			s.setting(key{option: "plugin", to: ACMEPlugin, need: Optional}, s.value(setting.Line, setting.Key, setting.Value), removal{})
		}
	}
}

func (s *scanner) gitOps() {
	for _, setting := range settings.Parse(s.content).Settings() {
		if setting.Key == "nodes" {
			s.setting(key{to: Node, need: Optional}, s.value(setting.Line, setting.Key, setting.Value), removal{})
		}
	}
}
