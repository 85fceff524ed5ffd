package guest

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Config is what a configuration file says.
type Config struct {
	Kind      layout.Kind
	VMID      uint32
	Digest    string // SHA-1 of the text it was read from
	Main      *Section
	Pending   *Section            // never nil; empty when nothing waits
	Special   map[string]*Section // by name, without "special:"
	Snapshots map[string]*Section // by name
}

// A Section is a set of settings. The description is the setting
// "description", decoded.
type Section struct {
	values map[string]string
	Raw    []Raw // raw liblxc settings in the order written

	profile inheritance
	brought []text.Error // the unknown parts and values that it was read with; see Config.Stock
}

// A Raw is one raw liblxc setting.
type Raw struct{ Key, Value string }

// New returns an empty configuration.
func New(kind layout.Kind, vmid uint32) *Config {
	return &Config{
		Kind: kind, VMID: vmid,
		Main: NewSection(), Pending: NewSection(),
		Special: map[string]*Section{}, Snapshots: map[string]*Section{},
	}
}

// NewSection returns an empty section.
func NewSection() *Section { return &Section{values: map[string]string{}} }

// Lookup returns a setting and whether it is there.
func (s *Section) Lookup(key string) (string, bool) {
	value, ok := s.values[key]
	return value, ok
}

// Get returns a setting, or "" if it is absent.
func (s *Section) Get(key string) string { return s.values[key] }

// Has reports whether a setting is there.
func (s *Section) Has(key string) bool { _, ok := s.values[key]; return ok }

// Set sets a setting.
func (s *Section) Set(key, value string) {
	s.values[key] = value
	delete(s.profile.taken, key)
}

// Delete removes settings.
func (s *Section) Delete(keys ...string) {
	for _, key := range keys {
		delete(s.values, key)
		delete(s.profile.taken, key)
	}
}

// Keys returns the names of the settings, sorted by bytes, without
// "description".
func (s *Section) Keys() []string {
	keys := slices.Sorted(maps.Keys(s.values))
	return slices.DeleteFunc(keys, func(key string) bool { return key == "description" })
}

// Len returns the number of settings, raw ones and the description included.
func (s *Section) Len() int { return len(s.values) + len(s.Raw) }

// Clone returns a copy that shares nothing.
func (s *Section) Clone() *Section {
	profile := s.profile
	profile.taken = maps.Clone(profile.taken)
	return &Section{values: maps.Clone(s.values), Raw: slices.Clone(s.Raw), profile: profile, brought: s.brought}
}

// Clone returns a copy that shares nothing.
func (c *Config) Clone() *Config {
	out := *c
	out.Main, out.Pending = c.Main.Clone(), c.Pending.Clone()
	out.Special, out.Snapshots = map[string]*Section{}, map[string]*Section{}
	for name, s := range c.Special {
		out.Special[name] = s.Clone()
	}
	for name, s := range c.Snapshots {
		out.Snapshots[name] = s.Clone()
	}
	return &out
}

// RemoveSnapshot removes the section of a snapshot. Sections that name it as their parent get its own parent instead.
func (c *Config) RemoveSnapshot(name string) {
	parent := c.Snapshots[name].Get("parent")
	delete(c.Snapshots, name)
	for _, s := range append(slices.Collect(maps.Values(c.Snapshots)), c.Main) {
		switch {
		case s.Get("parent") != name:
		case parent == "":
			s.Delete("parent")
		default:
			s.Set("parent", parent)
		}
	}
}

// Text returns the canonical text: the main part, pending changes, special
// sections and snapshots, each with its description first and its settings
// sorted. It checks nothing: text for a file comes from Encode or Update.
func (c *Config) Text() string {
	c = c.normal()
	var b strings.Builder
	for _, name := range c.sections() {
		s := c.section(name)
		if header := name.header(c.Kind); header != "" {
			b.WriteString("\n" + header + "\n")
		}
		s.write(&b, c.Kind, name)
	}
	return b.String()
}

// sections names the sections that have to be written, in order.
func (c *Config) sections() []sectionName {
	names := []sectionName{{mainSection, ""}}
	if c.Pending.Len() > 0 {
		names = append(names, sectionName{pendingSection, "pending"})
	}
	for _, name := range slices.Sorted(maps.Keys(c.Special)) {
		if name != "cloudinit" || c.hasCloudInit() {
			names = append(names, sectionName{specialSection, name})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		names = append(names, sectionName{snapshotSection, name})
	}
	return names
}

// section returns a section, or nil if the configuration has none of this name.
func (c *Config) section(name sectionName) *Section {
	switch name.kind {
	case mainSection:
		return c.Main
	case pendingSection:
		return c.Pending
	case specialSection:
		return c.Special[name.name]
	case snapshotSection:
		return c.Snapshots[name.name]
	}
	return nil
}

// begin puts an empty section in place of the one of this name.
func (c *Config) begin(name sectionName) *Section {
	s := NewSection()
	switch name.kind {
	case pendingSection:
		c.Pending = s
	case specialSection:
		c.Special[name.name] = s
	case snapshotSection:
		c.Snapshots[name.name] = s
	}
	return s
}

func (s *Section) write(b *strings.Builder, kind layout.Kind, name sectionName) {
	for _, line := range s.descriptionLines(name.kind == pendingSection) {
		b.WriteString(line + "\n")
	}
	for _, key := range s.Keys() {
		b.WriteString(settingText(kind, name, key, s.values[key]) + "\n")
	}
	for _, raw := range s.Raw {
		b.WriteString(raw.Key + ": " + raw.Value + "\n")
	}
}

// descriptionLines returns the description as comment lines. An empty one is
// written only among pending changes, where it means removal.
func (s *Section) descriptionLines(pending bool) []string {
	description, ok := s.values["description"]
	if trimmed := strings.TrimRight(description, "\n"); trimmed != "" {
		lines := strings.Split(trimmed, "\n")
		for i, line := range lines {
			lines[i] = "#" + text.Encode(line)
		}
		return lines
	}
	if ok && pending {
		return []string{"#"}
	}
	return nil
}

// normal returns the configuration as it is written: without names of the
// past and without unused volumes that are in use again.
func (c *Config) normal() *Config {
	out := *c
	out.Main = c.Main.Clone()
	main := out.Main
	main.Delete("snapstate")
	if smp, ok := main.Lookup("smp"); ok && c.Kind == layout.QEMU {
		if !main.Has("sockets") {
			main.Set("sockets", smp)
			main.Delete("cores")
		}
		main.Delete("smp")
	}
	out.Main, out.Pending = main.Unfolded(), c.Pending.Unfolded()
	main = out.Main
	used := map[string]bool{}
	for _, s := range []*Section{main, c.Pending} {
		for _, v := range Volumes(c.Kind, s) {
			used[v.Volume] = true
		}
	}
	for _, key := range main.Keys() {
		if strings.HasPrefix(key, "unused") && used[BareVolume(main.Get(key))] {
			main.Delete(key)
		}
	}
	return &out
}

func (c *Config) hasCloudInit() bool {
	return slices.ContainsFunc(Volumes(c.Kind, c.Main), func(v Volume) bool { return v.IsCloudInit() })
}

// Values reads the property string that a setting holds, against the table of
// the guest's kind. An absent setting has no values. With the error for an unknown
// value come the parts that are understood.
func (s *Section) Values(kind layout.Kind, key string) (schema.Values, error) {
	value, ok := s.Lookup(key)
	p := FileKeys(kind)[key]
	if !ok || p == nil || p.Format.Keys == nil {
		return nil, nil
	}
	return p.Format.Keys.Read(value)
}

// runtime is the raw setting that holds one variable of a container's environment.
const runtime = "lxc.environment.runtime"

// InheritRaw adds the raw settings of an image or template that the section does not have itself.
// Variables of the environment are told apart by their names.
func (s *Section) InheritRaw(inherited []Raw) {
	name := func(r Raw) string {
		if r.Key == runtime || r.Key == "lxc.environment" {
			variable, _, _ := strings.Cut(r.Value, "=")
			return runtime + " " + variable
		}
		return r.Key
	}
	if !s.Inherits("env") && slices.ContainsFunc(inherited, func(r Raw) bool { return r.Key == runtime }) {
		*s = *s.Unfolded() // "env" would replace all variables
	}
	own := slices.Clone(s.Raw)
	for _, raw := range inherited {
		if !slices.ContainsFunc(own, func(r Raw) bool { return name(r) == name(raw) }) {
			s.Raw = append(s.Raw, raw)
		}
	}
}

// Folded is the inverse of Unfolded: the section as the API shows it.
func (s *Section) Folded() *Section {
	out := s.Clone()
	var variables []string
	out.Raw = slices.DeleteFunc(out.Raw, func(r Raw) bool {
		if r.Key == runtime {
			variables = append(variables, r.Value)
		}
		return r.Key == runtime
	})
	if variables != nil && !out.Has("env") {
		out.Set("env", strings.Join(variables, "\x00"))
	}
	return out
}

// Unfolded returns the section with the variables of "env" as the raw settings that files
// have instead: a NUL between them fits no line.
func (s *Section) Unfolded() *Section {
	if s == nil || !s.Has("env") {
		return s
	}
	out := s.Clone()
	out.Delete("env")
	out.Raw = slices.DeleteFunc(out.Raw, func(r Raw) bool { return r.Key == runtime })
	for variable := range strings.SplitSeq(s.Get("env"), "\x00") {
		if variable != "" {
			out.Raw = append(out.Raw, Raw{runtime, variable})
		}
	}
	return out
}
