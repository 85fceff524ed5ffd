package guest

import (
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// Encode returns the canonical text for a file. It returns a *text.ValueError for a setting
// that would be read back as something else.
func (c *Config) Encode() (string, error) {
	if err := c.normal().checkWritable(New(c.Kind, c.VMID)); err != nil {
		return "", err
	}
	return c.Text(), nil
}

// CheckValue returns a *text.ValueError if no file can hold a setting.
func CheckValue(kind layout.Kind, key, value string) error {
	switch {
	case key == "description": // it is percent-encoded
		return nil
	case key == "env" && kind == layout.LXC: // each variable gets a line
		value = strings.ReplaceAll(value, "\x00", " ")
	}
	if parsed := readLine(kind, key+": x"); parsed.kind != settingLine || parsed.key != key {
		return &text.ValueError{Key: strconv.Quote(key), Reason: "not a valid name for a setting"}
	}
	return checkLine(key, value)
}

func checkLine(key, value string) error {
	if strings.Contains(value, "\u00a0") {
		return &text.ValueError{Key: key, Reason: "property contains a no-break space, which would be read as a blank; use a normal space"}
	}
	return text.CheckValue(key, value, "")
}

// checkWritable checks the section names and settings that old does not have. The others were
// read from the file and stay there as they are.
func (c *Config) checkWritable(old *Config) error {
	for _, name := range c.sections() {
		if header := name.header(c.Kind); header != "" && sectionOf(c.Kind, header[1:len(header)-1]) != name {
			return &text.ValueError{Key: "snapname", Reason: strconv.Quote(name.name) + " is not a valid section name"}
		}
		s, was := c.section(name), old.section(name)
		if was == nil {
			was = NewSection()
		}
		for _, key := range s.Keys() {
			if value, had := was.Lookup(key); had && value == s.Get(key) {
				continue
			}
			if err := CheckValue(c.Kind, key, s.Get(key)); err != nil {
				return err
			}
		}
		if slices.Equal(was.Raw, s.Raw) {
			continue
		}
		for _, raw := range s.Raw {
			if parsed := readLine(c.Kind, raw.Key+": x"); parsed.kind != rawLine || parsed.key != raw.Key {
				return &text.ValueError{Key: strconv.Quote(raw.Key), Reason: "not a valid lxc.* key"}
			}
			if err := text.CheckValue(raw.Key, raw.Value, ""); err != nil {
				return err
			}
		}
	}
	return nil
}

// settingText returns the line of a setting. The reader takes one pair of quotes off free text,
// so a value that is in quotes gets a second pair.
func settingText(kind layout.Kind, in sectionName, key, value string) string {
	p := FileKeys(kind)[key]
	if p != nil && p.Format.IsZero() && key != "args" && in.kind != specialSection && quotedForm.MatchString(value) {
		value = `"` + value + `"`
	}
	return key + ": " + value
}
