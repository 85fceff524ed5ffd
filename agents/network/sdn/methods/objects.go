package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/agents/network/sdn/apply"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// objects are the sections of one SDN file.
type objects struct {
	collection.Collection
	// complete adds the fields that follow from a section's header, other than its type. It may be nil.
	complete func(s sdn.Section, r method.Record)
}

// objectsOf returns the sections of a file. The parameter id names one of them.
func (d domain) objectsOf(file, id, noun string) objects {
	return objects{Collection: collection.Collection{Tree: d.Tree, File: file, Of: sdn.Definitions[file], ID: id, Noun: noun}}
}

// writeKeys returns the parameters by which an object is created or updated.
func (o objects) writeKeys(update bool) schema.Keys {
	keys := o.Keys(update).With(tokenKey()).With(schema.Keys{o.ID: pathKeys()[o.ID]})
	if kind := keys["type"]; kind != nil {
		kind.Format.Name = "pve-configid"
	}
	return keys
}

func (o objects) missing(id string) error { return fmt.Errorf("%s '%s' does not exist", o.Noun, id) }

// An object is a section with its record.
type object struct {
	sdn.Section // as saved; as applied if it is deleted, or if the caller asks for that
	record      method.Record
}

// read returns the objects as the parameters pending and running ask, sorted by ID.
func (o objects) read(c *method.Call) ([]object, error) {
	v := view.Of(o.Tree)
	content, err := v.Text(o.File)
	if err != nil {
		return nil, err
	}
	saved, applied := sdn.ParseSections(o.File, content), []sdn.Section(nil)
	if c.Bool("pending") || c.Bool("running") {
		running, err := sdn.Running(v)
		if err != nil {
			return nil, err
		}
		applied = running.Sections(o.File)
	}
	var all []object
	switch {
	case c.Bool("pending"):
		all = o.withChanges(applied, saved)
	case c.Bool("running"):
		all = o.plain(applied)
	default:
		all = o.plain(saved)
	}
	digest := layout.Digest(content)
	for _, one := range all {
		one.record[o.ID], one.record["digest"] = one.ID, digest
		if o.complete != nil {
			o.complete(one.Section, one.record)
		}
	}
	return all, nil
}

func (o objects) plain(sections []sdn.Section) (all []object) {
	for _, s := range sections {
		all = append(all, object{s, s.JSON(o.File)})
	}
	return all
}

// withChanges returns the applied values. An object with changes also has a state, and its new
// values under "pending", where the word "deleted" stands for a removed one.
func (o objects) withChanges(applied, saved []sdn.Section) []object {
	byID := map[string]object{}
	for _, one := range o.plain(applied) {
		one.record["state"], one.record["pending"] = sdn.Deleted, method.Record{}
		byID[one.ID] = one
	}
	for _, s := range saved {
		old, existed := byID[s.ID]
		r, pending := old.record, method.Record{}
		if !existed {
			r = method.Record{}
		}
		for key := range old.Values {
			if s.Values[key] == nil {
				pending[key] = sdn.Deleted
			}
		}
		for key, value := range s.JSON(o.File) {
			if key == "type" || key == "vnet" { // clients look for them here
				r[key] = value
			} else if !slices.Equal(old.Values[key], s.Values[key]) {
				pending[key] = value
			}
		}
		if r["state"], r["pending"] = sdn.New, pending; existed {
			r["state"] = sdn.Changed
		}
		if existed && old.Equal(s) {
			delete(r, "state")
			delete(r, "pending")
		}
		byID[s.ID] = object{s, r}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b object) int { return strings.Compare(a.ID, b.ID) })
}

// A filter selects the objects that a call asks for and that its caller may see.
type filter func(c *method.Call, s sdn.Section) bool

// visibleBelow selects by the parameter type, and by the caller's privileges on the object's path.
func visibleBelow(path string) filter {
	return func(c *method.Call, s sdn.Section) bool {
		return (!c.Has("type") || c.Values["type"] == s.Type) && c.Can(path+"/"+s.ID, audit, allocate)
	}
}

func (o objects) records(c *method.Call, wanted filter) ([]method.Record, error) {
	all, err := o.read(c)
	records := []method.Record{}
	for _, one := range all {
		if wanted(c, one.Section) {
			records = append(records, one.record)
		}
	}
	return records, err
}

func (o objects) list(wanted filter) func(context.Context, *method.Call) (any, error) {
	return func(_ context.Context, c *method.Call) (any, error) { return o.records(c, wanted) }
}

func (o objects) find(c *method.Call, id string) (object, error) {
	all, err := o.read(c)
	if i := slices.IndexFunc(all, func(one object) bool { return one.ID == id }); i >= 0 {
		return all[i], nil
	}
	return object{}, cmp.Or(err, o.missing(id))
}

func (o objects) show(_ context.Context, c *method.Call) (any, error) {
	one, err := o.find(c, c.Values[o.ID])
	return one.record, err
}

// A change edits an SDN file. The call is its own copy, without the lock token.
type change func(context.Context, *method.Call) error

// locked makes the function of a method that edits the files. The rules are those of the files.
func (d domain) locked(edit change) func(context.Context, *method.Call) (any, error) {
	return method.Silent(func(ctx context.Context, c *method.Call) error {
		own := *c
		own.Values, own.Given = maps.Clone(c.Values), nil
		delete(own.Values, "lock-token")
		err := apply.WithToken(ctx, d.Tree, c.Values["lock-token"], func(ctx context.Context) error {
			return edit(pvefs.WithCheck(ctx, checkSyntax), &own)
		})
		if refused, ok := errors.AsType[*refs.RefusedError](err); ok && c.Has(refused.Problems[0].Key) && !strings.HasSuffix(refused.Problems[0].Message, "is still in use") {
			return method.BadParameter(map[string]string{refused.Problems[0].Key: refused.Problems[0].Message})
		}
		return err
	})
}

// checkSyntax finds what the mount would refuse, so that the error can name the parameter.
func checkSyntax(_ pvefs.Tree, path string, before, after []byte) error {
	refused, _ := format.Check(path, after)
	if refused, _ = format.StockOf(path, string(before)).Excuse(refused); refused != nil {
		return &refs.RefusedError{Problems: refused}
	}
	return nil
}

func (o objects) create(ctx context.Context, c *method.Call) error {
	id := c.Values[o.ID]
	if _, err := o.find(c, id); err == nil {
		return fmt.Errorf("%s object ID '%s' already defined", o.Noun, id)
	}
	return o.Add(ctx, c)
}
