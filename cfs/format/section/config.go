package section

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Config is what a file means: unknown sections and bad values are left
// out, and each omission is a warning in the wording users know.
type Config struct {
	Sections []Parsed // by Order
	Warnings []string
	Rejected []Rejection
	Digest   string // SHA-1 of the text

	StrayLines int // how many lines are neither a header nor a property of a section
}

// A Parsed is one section of a Config.
type Parsed struct {
	Type, ID string
	Order    int // position in the file, from 1
	Values   map[string][]string
	Broken   bool // a required key is missing or a value is unsafe: the section has no value

	// Unknown names a line with an unknown part or value, and is "" if there is none. Such a section
	// must not delete, prune or grant anything. Values lacks the unknown parts.
	Unknown string
	Stopped bool              // by an unknown value: it must have no effect at all; see Definition.StopsAt
	Skipped map[string]string // the unknown values that Values lacks, by key
}

// IsUsable reports whether the section may take effect.
func (s Parsed) IsUsable() bool { return !s.Broken && !s.Stopped }

// A Rejection is a value that was left out.
type Rejection struct {
	Context string `json:"context"` // "file F line N"
	Section string `json:"section"`
	Key     string `json:"key"`
	Err     string `json:"err"`
}

// Parse reads a file as far as it can be understood. Sections of unknown type
// are left out unless allowUnknown is set.
func Parse(d *Definition, file, content string, allowUnknown bool) *Config {
	p := &parser{d: d, file: file, allowUnknown: allowUnknown, c: &Config{Digest: layout.Digest(content)}}
	cutter := cutter{bare: d.Bare}
	for _, l := range text.Lines(content) {
		cut := cutter.line(l)
		if cut.part != nothing {
			p.number = l.Number
		}
		if cut.part == strange {
			p.c.StrayLines++
		}
		switch {
		case cut.part == heading:
			p.finish()
			p.begin(cut.kind, cut.id)
		case cut.part == property:
			p.property(cut.entry)
		case !cutter.open:
			p.finish()
			if cut.part == strange {
				p.warn(" - ignore config line: %s", l.Text)
			}
		case cut.part == strange && !p.skip:
			p.warn(" (section '%s') - ignore config line: %s", p.current.ID, l.Text)
		}
	}
	p.finish()
	return p.c
}

type parser struct {
	d            *Definition
	file         string
	allowUnknown bool
	c            *Config

	number  int // of the last line that said something
	order   int
	open    bool // inside a section
	skip    bool // of a type that is left out
	unknown bool // of a type that is kept as it is
	current Parsed
}

func (p *parser) context() string { return fmt.Sprintf("file %s line %d", p.file, p.number) }

func (p *parser) warn(format string, args ...any) {
	p.c.Warnings = append(p.c.Warnings, p.context()+fmt.Sprintf(format, args...)+"\n")
}

func (p *parser) begin(kind, id string) {
	p.open, p.skip, p.unknown = true, false, false
	p.current = Parsed{Type: kind, ID: id, Values: map[string][]string{}}
	if p.d.Types[kind] != nil {
		return
	}
	if p.unknown = p.allowUnknown; !p.unknown {
		p.skip = true
		p.warn(" (skip section '%s'): unsupported type '%s'", id, kind)
	}
}

func (p *parser) property(e Entry) {
	if p.skip {
		return
	}
	if p.unknown {
		p.current.Values[e.Key] = append(p.current.Values[e.Key], e.Value)
		return
	}
	err := p.take(e)
	if err != nil && p.noteUnknowns(e) {
		rule, _ := p.d.Property(p.current.Type, e.Key)
		e.Value = rule.WithoutUnknownParts(e.Value)
		err = p.take(e)
	}
	if err != nil {
		p.warn(" (section '%s') - unable to parse value of '%s': %s", p.current.ID, e.Key, err)
		p.c.Rejected = append(p.c.Rejected, Rejection{p.context(), p.current.ID, e.Key, err.Error() + "\n"})
	}
}

// noteUnknowns notes the unknown parts and values of a line, and reports whether it has unknown parts.
func (p *parser) noteUnknowns(e Entry) (hasParts bool) {
	for _, u := range p.d.unknowns(p.current.Type, e) {
		if !p.current.Stopped {
			p.current.Unknown = fmt.Sprintf("%s line %d: %s: %s", p.file, e.Line, e.Key, u)
		}
		if p.d.stops(p.current.Type, e.Key, u) {
			p.current.Stopped = true
		}
		if u.IsPart {
			hasParts = true
			continue
		}
		if p.current.Skipped == nil {
			p.current.Skipped = map[string]string{}
		}
		p.current.Skipped[e.Key] = e.Value
	}
	return hasParts
}

func (p *parser) take(e Entry) error {
	kind := p.current.Type
	if known := p.d.property(kind, e.Key); known != nil && known.Type != "array" && p.current.Values[e.Key] != nil {
		return fmt.Errorf("duplicate attribute")
	}
	value, err := p.d.value(kind, e.Key, e.Value, e.Column > 0)
	if err != nil {
		return err
	}
	p.current.Values[e.Key] = append(p.current.Values[e.Key], value)
	return nil
}

// finish closes a section. A later section of the same id replaces it.
func (p *parser) finish() {
	if !p.open {
		return
	}
	p.open = false
	if p.skip {
		return
	}
	if !p.unknown {
		if key := p.d.missing(p.current.Type, p.current.Values); key != "" {
			p.warn(" (skip section '%s'): missing value for required option '%s'", p.current.ID, key)
			p.current.Broken = true
		} else if key, err := p.d.check(p.current.Type, p.current.Values); err != nil {
			p.warn(" (skip section '%s'): %s: %s", p.current.ID, key, err)
			p.c.Rejected = append(p.c.Rejected, Rejection{p.context(), p.current.ID, key, err.Error() + "\n"})
			p.current.Broken = true
		}
	}
	p.order++
	p.current.Order = p.order
	p.c.Sections = slices.DeleteFunc(p.c.Sections, func(s Parsed) bool { return s.ID == p.current.ID })
	p.c.Sections = append(p.c.Sections, p.current)
}

// missing returns the first required key without a value, else "".
func (d *Definition) missing(kind string, values map[string][]string) string {
	options := d.options(kind)
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !bool(options[key].Optional) && values[key] == nil {
			return key
		}
	}
	return ""
}

// Write returns the canonical text of a configuration.
func Write(d *Definition, c *Config, allowUnknown bool) (string, error) {
	var b strings.Builder
	for _, s := range c.Sections {
		if d.Types[s.Type] == nil && !allowUnknown {
			return "", fmt.Errorf("unknown section type '%s'", s.Type)
		}
		if d.Types[s.Type] != nil {
			if key := d.missing(s.Type, s.Values); key != "" {
				return "", fmt.Errorf("section '%s' - missing value for required option '%s'", s.ID, key)
			}
		}
		if err := checkHeader(s.Type, s.ID); err != nil {
			return "", err
		}
		if d.Bare != "" {
			b.WriteString(s.ID + "\n")
		} else {
			b.WriteString(s.Type + ": " + s.ID + "\n")
		}
		for _, key := range d.order(s) {
			if err := checkEntry(key, s.Values[key]); err != nil {
				return "", err
			}
			for _, v := range s.Values[key] {
				if key == "disable" && v == "1" {
					b.WriteString("\tdisable\n")
				} else {
					b.WriteString("\t" + key + " " + v + "\n")
				}
			}
		}
		b.WriteByte('\n')
	}
	return b.String(), nil
}

// order returns the keys of a section as they are written: comment, disable,
// the required ones, the others.
func (d *Definition) order(s Parsed) []string {
	var keys []string
	if v := s.Values["comment"]; len(v) > 0 && v[0] != "" && v[0] != "0" {
		keys = append(keys, "comment")
	}
	sorted := slices.Sorted(maps.Keys(s.Values))
	if d.Types[s.Type] == nil {
		return append(keys, without(sorted, "comment")...)
	}
	if v := s.Values["disable"]; len(v) > 0 && v[0] != "0" {
		keys = append(keys, "disable")
	}
	options := d.options(s.Type)
	var optional []string
	for _, key := range without(sorted, "comment", "disable") {
		switch o, takes := options[key]; {
		case !takes:
		case bool(o.Optional):
			optional = append(optional, key)
		default:
			keys = append(keys, key)
		}
	}
	return append(keys, optional...)
}

func without(keys []string, leave ...string) []string {
	return slices.DeleteFunc(keys, func(k string) bool { return slices.Contains(leave, k) })
}
