// Package collection builds the list, read, create, update and delete methods for objects that are
// sections of a file. It handles digests and common errors; the file's definition supplies the rules
// and the caller the permissions.
package collection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Collection is a file in which each thing has a section.
type Collection struct {
	Tree pvefs.Tree
	File string
	Of   *section.Definition
	Kind string // of the sections that are meant; "" for all
	ID   string // what names a thing, in parameters and answers
	Noun string // what a thing is called

	Absent     int    // the status for a thing that does not exist; default 500
	AbsentText string // the message for it, with %s for its name, where clients know other words than the usual ones

	// Objects are the property strings that answers hold taken apart.
	Objects []string

	// Builtin are the things that exist without a section. They get one when they are changed.
	Builtin []section.Parsed

	// Check refuses what a section says, beyond the rules of the file.
	Check func(s section.Section) error
}

// Keys are the parameters by which a thing is added, or changed.
func (k Collection) Keys(update bool) schema.Keys {
	s, err := k.Of.Schema(section.Call{Update: update, SkipType: k.Kind != "", SingleType: k.Kind})
	if err != nil {
		return nil // the test of the table names what is missing
	}
	keys := schema.Keys{}
	for _, part := range append(s.AllOf, s) {
		keys = keys.With(part.Properties)
	}
	if kind := keys["type"]; kind != nil {
		kind.Help("Type of the entry, which determines its other options.")
	}
	return keys
}

// WithRequired marks those keys as required that a new section of the collection's Kind must have.
func (k Collection) WithRequired(keys schema.Keys) schema.Keys {
	for key, option := range k.Of.Types[k.Kind].Options {
		if rule := keys[key]; rule != nil && !bool(option.Optional) {
			needed := *rule
			keys[key] = needed.Must()
		}
	}
	return keys
}

// Named adds the parameter that names a thing where no path does.
func (k Collection) Named(keys schema.Keys) schema.Keys {
	return keys.With(schema.Keys{k.ID: schema.Named("pve-configid").Must().Help("The ID of this configuration entry.")})
}

func (k Collection) path() string { return k.File }

// Read returns the sections that are meant, and the digest of the file.
func (k Collection) Read() ([]section.Parsed, string, error) {
	text, err := k.Tree.ReadFile(k.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, "", err
	}
	c := section.Parse(k.Of, k.File, string(text), true)
	all := slices.DeleteFunc(WithBuiltin(c.Sections, k.Builtin), func(s section.Parsed) bool { return k.Kind != "" && s.Type != k.Kind })
	slices.SortFunc(all, func(a, b section.Parsed) int { return a.Order - b.Order })
	return all, c.Digest, nil
}

// WithBuiltin adds those built-in things to the sections of a file that have none there.
func WithBuiltin(sections, builtin []section.Parsed) []section.Parsed {
	for _, own := range builtin {
		if !slices.ContainsFunc(sections, func(s section.Parsed) bool { return s.ID == own.ID }) {
			sections = append(sections, own)
		}
	}
	return sections
}

// Spell gives a built-in thing its section, if it has none.
func Spell(file *section.Document, id string, builtin ...section.Parsed) error {
	i := slices.IndexFunc(builtin, func(s section.Parsed) bool { return s.ID == id })
	if _, there := file.Section(id); there || i < 0 {
		return nil
	}
	own := builtin[i]
	err := file.Add(own.Type, id)
	for _, key := range slices.Sorted(maps.Keys(own.Values)) {
		err = errors.Join(err, file.Set(id, key, own.Values[key]...))
	}
	return err
}

// record is a thing as answers have it.
func (k Collection) record(s section.Parsed) method.Record {
	r := method.Record{}
	for key, values := range s.Values {
		rule, _ := k.Of.Property(s.Type, key)
		if rule != nil && rule.Type == "array" {
			r[key] = values
		} else if len(values) > 0 {
			r[key] = k.typed(key, rule, values[0])
		}
	}
	r[k.ID], r["type"] = s.ID, s.Type
	return r
}

func (k Collection) typed(key string, rule *schema.Property, value string) any {
	if rule != nil && slices.Contains(k.Objects, key) {
		if parts, err := rule.Format.Keys.Parse(value); err == nil {
			return method.Object(rule.Format.Keys, parts)
		}
	}
	return method.Typed(rule, value)
}

// List makes the function of the method that lists those things that see lets the caller
// see; nil is all.
func (k Collection) List(see func(c *method.Call, id string) bool) func(context.Context, *method.Call) (any, error) {
	return func(_ context.Context, c *method.Call) (any, error) {
		sections, digest, err := k.Read()
		all := []method.Record{}
		for _, s := range sections {
			if see == nil || see(c, s.ID) {
				r := k.record(s)
				r["digest"] = digest
				all = append(all, r)
			}
		}
		return all, err
	}
}

// Find returns a thing by its name.
func (k Collection) Find(id string) (method.Record, error) {
	sections, digest, err := k.Read()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(sections, func(s section.Parsed) bool { return s.ID == id })
	if i < 0 {
		return nil, k.missing(id)
	}
	r := k.record(sections[i])
	r["digest"] = digest
	return r, nil
}

func (k Collection) missing(id string) error {
	return &method.Refusal{Status: cmp.Or(k.Absent, http.StatusInternalServerError), Text: fmt.Sprintf(cmp.Or(k.AbsentText, k.Noun+" '%s' does not exist"), id)}
}

// Show is the function of the method that shows one thing.
func (k Collection) Show(_ context.Context, c *method.Call) (any, error) {
	return k.Find(c.Values[k.ID])
}

// edit changes the file as a whole, or leaves it.
func (k Collection) edit(ctx context.Context, c *method.Call, change func(*section.Document) error) error {
	if dir := filepath.Dir(k.path()); dir != "." {
		if err := k.Tree.MkdirAll(dir); err != nil {
			return err
		}
	}
	return k.Tree.Edit(ctx, k.path(), func(text string) (string, error) {
		if digest := c.Values["digest"]; digest != "" && digest != layout.Digest(text) {
			return "", errors.New("detected modified configuration - file changed by other user? Try again")
		}
		file := section.ParseDocument(text, k.Of.Bare)
		err := change(file)
		return file.String(), err
	})
}

// Add is the function of the method that adds one.
func (k Collection) Add(ctx context.Context, c *method.Call) error {
	id, kind := c.Values[k.ID], k.Kind
	if kind == "" {
		kind = c.Values["type"]
	}
	return k.edit(ctx, c, func(file *section.Document) error {
		if _, there := file.Section(id); there {
			return fmt.Errorf("%s '%s' already exists", k.Noun, id)
		}
		if err := file.Add(kind, id); err != nil {
			return err
		}
		return k.put(file, kind, c)
	})
}

// Set is the function of the method that changes one.
func (k Collection) Set(ctx context.Context, c *method.Call) error {
	id := c.Values[k.ID]
	return k.edit(ctx, c, func(file *section.Document) error {
		if err := Spell(file, id, k.Builtin...); err != nil {
			return err
		}
		s, there := file.Section(id)
		if !there || k.Kind != "" && s.Type != k.Kind {
			return k.missing(id)
		}
		return k.put(file, s.Type, c)
	})
}

// Remove is the function of the method that removes one.
func (k Collection) Remove(ctx context.Context, c *method.Call) error {
	id := c.Values[k.ID]
	return k.edit(ctx, c, func(file *section.Document) error {
		if s, there := file.Section(id); !there || k.Kind != "" && s.Type != k.Kind {
			return k.missing(id)
		}
		return file.Remove(id)
	})
}

// put writes the parameters of a call into a section, and refuses what the file's own
// rules refuse.
func (k Collection) put(file *section.Document, kind string, c *method.Call) error {
	id := c.Values[k.ID]
	for _, key := range schema.SplitList(c.Values["delete"]) {
		switch option, takes := k.Of.Types[kind].Options[key]; {
		case !takes && c.Emptied(key): // forms send the fields of other types too
		case !takes && k.Of.Types[kind].Properties[key] == nil:
			return method.BadParameter(map[string]string{"delete": fmt.Sprintf("no such option '%s'", key)})
		case takes && !bool(option.Optional):
			return method.BadParameter(map[string]string{"delete": fmt.Sprintf("unable to delete required option '%s'", key)})
		}
		if err := file.Set(id, key); err != nil {
			return err
		}
	}
	for _, key := range c.Names() {
		rule, takes := k.Of.Property(kind, key)
		if key == k.ID || key == "delete" || key == "digest" || key == "type" {
			continue
		}
		if !takes {
			return method.BadParameter(map[string]string{key: fmt.Sprintf("%ss of type '%s' do not have this option", k.Noun, kind)})
		}
		values := []string{c.Values[key]}
		if rule.Type == "array" {
			values = c.Parts(key)
		} else if values[0] == "" { // clients send the fields that they leave empty
			values = nil
		}
		if err := file.Set(id, key, values...); err != nil {
			return err
		}
	}
	return k.verify(file, id, c)
}

// verify refuses a section that lacks something or means nothing.
func (k Collection) verify(file *section.Document, id string, c *method.Call) error {
	parsed := section.Parse(k.Of, k.File, file.String(), true)
	for _, r := range parsed.Rejected {
		if r.Section == id && c.Has(r.Key) { // the file may keep unknown keys and values
			return method.BadParameter(map[string]string{r.Key: r.Err})
		}
	}
	for _, s := range parsed.Sections {
		if s.ID == id && s.Broken {
			missing := map[string]string{}
			for key, option := range k.Of.Types[s.Type].Options {
				if !bool(option.Optional) && s.Values[key] == nil {
					missing[key] = "property is missing and it is not optional"
				}
			}
			if len(missing) > 0 {
				return method.BadParameter(missing)
			}
			return &method.Refusal{Status: http.StatusBadRequest, Text: fmt.Sprintf("%s '%s' has an invalid section in %s", k.Noun, id, k.File)}
		}
	}
	if s, there := file.Section(id); there && k.Check != nil {
		return k.Check(s)
	}
	return nil
}
