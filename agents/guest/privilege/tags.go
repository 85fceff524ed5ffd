package privilege

import (
	"errors"
	"fmt"
	"os"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// tags authorizes the tags that a guest gains or loses. Which ones users may give is up to
// datacenter.cfg: any, those of a list, or also those that guests have already.
func (j Authorizer) tags(before, after string) error {
	if j.use("/", "Sys.Modify") == nil {
		return nil
	}
	text, err := j.Tree.ReadFile(datacenter.File)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	cluster := datacenter.Parse(string(text))
	said := cluster.Get("user-tag-access")
	access, err := definitions.Datacenter["user-tag-access"].Format.Keys.Parse(said)
	if said != "" && err != nil {
		return fmt.Errorf("datacenter.cfg: user-tag-access: %w", err)
	}
	allow := access["user-allow"]
	var allowed []string
	switch allow {
	case "list":
		allowed = schema.SplitList(access["user-allow-list"])
	case "existing":
		allowed = append(j.existing(), schema.SplitList(access["user-allow-list"])...)
	}
	was, is := setOf(schema.SplitList(before)), setOf(schema.SplitList(after))
	listed, registered := setOf(allowed), setOf(schema.SplitList(cluster.Get("registered-tags")))
	for _, tag := range schema.SplitList(before + ";" + after) {
		free := allow == "" || allow == "free" || listed[tag]
		if was[tag] != is[tag] && (!free || registered[tag]) {
			return &method.Refusal{Status: 403, Text: fmt.Sprintf("Permission check failed (/, Sys.Modify for modifying tag '%s')", tag)}
		}
	}
	return nil
}

func setOf(tags []string) map[string]bool {
	set := make(map[string]bool, len(tags))
	for _, tag := range tags {
		set[tag] = true
	}
	return set
}

// existing are the tags of the guests that the caller may see.
func (j Authorizer) existing() (tags []string) {
	guests, err := guestkit.All(j.Tree)
	if err != nil {
		return nil
	}
	for _, g := range guests {
		if j.use(fmt.Sprintf("/vms/%d", g.VMID), "VM.Audit") != nil {
			continue
		}
		text, err := j.Tree.ReadFile(g.Path())
		if err != nil {
			continue // removed meanwhile
		}
		c, _ := guest.Parse(g.Kind, g.VMID, string(text))
		tags = append(tags, schema.SplitList(c.Main.Get("tags"))...)
	}
	return tags
}
