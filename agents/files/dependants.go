package files

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// removableKinds are the kinds of objects whose dependants can be asked for, by their names in the API.
var removableKinds = map[string]format.Kind{
	"ha-resource": format.HAResource, "notification-target": format.Target, "pool": format.Pool, "storage": format.Storage,
}

func (d domain) dependantsMethod() method.Method {
	return method.Method{At: "GET /etcpve/dependants", Text: "List the entries that refer to an object, and how its removal would affect them.", Do: d.dependants,
		Columns: "file owner key effect", Keys: schema.Keys{
			"kind": schema.Choice(slices.Sorted(maps.Keys(removableKinds))...).Must().Help("The kind of the object."),
			"id":   schema.Text().Long(128).Must().Help("The name of the object. That of an HA resource is its VMID."),
		}}
}

// dependants lists only the references in files that the caller may read.
func (d domain) dependants(_ context.Context, c *method.Call) (any, error) {
	tree, removed := view.Of(d.Tree), format.Object{Kind: removableKinds[c.Values["kind"]], ID: c.Values["id"]}
	all := []method.Record{}
	references, err := refs.To(tree, removed)
	if err != nil {
		return nil, err
	}
	for _, r := range references {
		content, err := tree.Text(r.File)
		if err != nil {
			return nil, err
		}
		g, isGuest := layout.GuestOf(r.File)
		// A built-in object is only reset. That still concerns guests, whose volumes may be at another path.
		isUnaffected := removed.IsBuiltin() && !isGuest
		if isUnaffected || secret(r.File) || d.mayRead(c, r.File, content) != nil {
			continue
		}
		record := method.Record{"file": r.File, "effect": "breaks"}
		record.Put("key", r.Key)
		record.Put("owner", r.Owner)
		if isGuest {
			record["vmid"] = int64(g.VMID)
		} else {
			describeEffect(record, r, content)
		}
		all = append(all, record)
	}
	return all, nil
}

// describeEffect adds the kind of the entry that has a reference, and what the removal of the reference's object does to
// that entry: it "breaks", "shrinks" or "goes" too, or it "refuses" the removal.
func describeEffect(record method.Record, r format.Reference, content string) {
	ownerIn := func(version string) format.Kind {
		defined := format.Scan(r.File, version).Defines
		if i := slices.IndexFunc(defined, func(d format.Definition) bool { return d.ID == r.Owner }); i >= 0 {
			return defined[i].Kind
		}
		return ""
	}
	kind := ownerIn(content)
	record.Put("owner-kind", string(kind))
	if kind == format.Job { // people know a backup job by its comment
		job, _ := section.ParseDocument(content, "").Section(r.Owner)
		comment, _ := job.Get("comment")
		record.Put("owner-comment", text.Decode(comment))
	}
	switch r.OnDelete {
	case format.Warn:
	case format.Refuse:
		record["effect"] = "refuses"
	case format.Remove:
		record["effect"] = "shrinks"
		if after, _ := format.Without(r.File, content, r.To); ownerIn(after) == "" {
			record["effect"] = "goes"
		}
	}
}
