package notify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/matcher"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

const where = "/mapping/notifications"

// one is a need of one of some privileges, as they are published.
func one(privileges ...string) []method.Need {
	var all []method.Need
	for _, p := range privileges {
		all = append(all, method.Need{Path: where, Privileges: []string{p}})
	}
	return []method.Need{{Or: all}}
}

// Table returns all methods.
func Table(s Service) []method.Method {
	see, use := one("Mapping.Modify", "Mapping.Audit"), one("Mapping.Modify", "Mapping.Audit", "Mapping.Use")
	const at = "/cluster/notifications"
	all := []method.Method{
		{At: "GET " + at, Text: "List the API paths for notifications.", Below: "name"},
		{At: "GET " + at + "/endpoints", Text: "List the types of notification target.", Below: "name"},
		{At: "GET " + at + "/targets", Text: "List all notification targets.", Below: "name", Columns: "name type comment disable origin", Needs: use, Do: s.listTargets},
		{At: "POST " + at + "/targets/{name}/test", Text: "Send a test notification to a target.", Needs: use, Do: method.Silent(func(ctx context.Context, c *method.Call) error { return s.Test(ctx, c.Values["name"]) })},
		{At: "GET /etcpve/notified-targets", Text: "List the targets that would be told of a failed backup, without those that lack a recipient or sendmail.", Needs: use, Do: s.listNotified},
		{At: "GET " + at + "/matcher-fields", Text: "List the metadata fields that notification matchers can match on.", Below: "name", Needs: see, Do: func(context.Context, *method.Call) (any, error) {
			return []method.Record{{"name": "type"}, {"name": "hostname"}, {"name": "job-id"}}, nil
		}},
		{At: "GET " + at + "/matcher-field-values", Text: "List the known values of the fields that notification matchers can match on.", Needs: see, Do: s.values},
	}
	for _, kind := range []string{"gotify", "matcher", "sendmail", "smtp", "webhook"} {
		all = append(all, s.kind(kind)...)
	}
	return method.Table(schema.Keys{"name": schema.Named("pve-configid").Must().Help("Name of the notification target or matcher.")}, all...)
}

// kind are the methods about targets of one type, or about matchers.
func (s Service) kind(kind string) []method.Method {
	modify, see := method.On(where, "Mapping.Modify"), one("Mapping.Modify", "Mapping.Audit")
	network := method.Need{Or: []method.Need{{Path: "/", Privileges: []string{"Sys.Audit", "Sys.Modify"}}, {Path: "/", Privileges: []string{"Sys.AccessNetwork"}}}}
	k := collection.Collection{Tree: s.Tree, File: file, Of: definitions.Notifications, Kind: kind, ID: "name", Noun: kind + " target", Builtin: builtin(), Absent: http.StatusNotFound, Check: s.knownTargets}
	at, change, list := " /cluster/notifications/endpoints/"+kind, append(slices.Clone(modify), network), see
	switch kind {
	case "matcher":
		at, change, list, k.Noun = " /cluster/notifications/matchers", modify, one("Mapping.Modify", "Mapping.Audit", "Mapping.Use"), "matcher"
	case "gotify", "webhook":
		list = method.On(where, "Mapping.Audit")
	}
	show, showKeys := k.Show, schema.Keys(nil)
	if kind == "matcher" {
		show = showMatcher(k)
		showKeys = schema.Keys{"migrate-to-expression": schema.Bool().Else(0).Help("Show the matcher's conditions as an expression. The file is not changed.")}
	}
	hidden := definitions.NotificationSecrets.Types[kind]
	keys := func(update bool) schema.Keys {
		keys := k.Keys(update).Without("origin")
		if !update {
			keys = k.WithRequired(keys)
		}
		if hidden != nil {
			for key, option := range hidden.Options {
				rule := *definitions.NotificationSecrets.Base[key]
				rule.Optional = option.Optional || schema.Flag(update)
				keys[key] = rule.Help("A secret value. It is stored in a file that only root can read.")
			}
		}
		if update {
			keys["delete"] = &schema.Property{Type: "array", Items: schema.Named("pve-configid"), Optional: true, Description: "Names of the settings to delete."}
		}
		return keys
	}
	return []method.Method{
		{At: "GET" + at, Text: "List the " + k.Noun + "s.", Do: method.Completed(k.List(nil), s.complete), Needs: list, Below: "name", Columns: "name comment disable"},
		{At: "POST" + at, Text: "Add a " + k.Noun + ".", Do: method.Silent(s.keep(k, k.Add)), Needs: change, Keys: k.Named(keys(false))},
		{At: "GET" + at + "/{name}", Text: "Show a " + k.Noun + ".", Do: method.Completed(show, s.complete), Needs: see, Keys: showKeys},
		{At: "PUT" + at + "/{name}", Text: "Change a " + k.Noun + ".", Do: method.Silent(s.keep(k, k.Set)), Needs: change, Keys: keys(true)},
		{At: "DELETE" + at + "/{name}", Text: "Remove a " + k.Noun + ".", Do: method.Silent(s.drop(k)), Needs: modify},
	}
}

// showMatcher is k.Show, which on request turns the conditions into an expression.
func showMatcher(k collection.Collection) func(context.Context, *method.Call) (any, error) {
	return func(_ context.Context, c *method.Call) (any, error) {
		r, err := k.Find(c.Values["name"])
		if err != nil {
			return nil, err
		}
		if !c.Bool("migrate-to-expression") {
			return r, nil
		}
		values := map[string][]string{}
		for _, key := range matcher.SimpleKeys {
			if list, isRepeated := r[key].([]string); isRepeated {
				values[key] = list
			} else if r[key] != nil {
				values[key] = []string{fmt.Sprint(r[key])}
			}
			delete(r, key)
		}
		if r[matcher.Key] != nil {
			return r, nil
		}
		x, err := matcher.Of(values)
		if err != nil {
			return nil, err
		}
		r[matcher.Key] = x.String()
		return r, nil
	}
}

// knownTargets refuses a matcher that names a target which does not exist.
func (s Service) knownTargets(m section.Section) error {
	targets, _, err := s.config()
	for _, id := range m.All("target") {
		if err == nil && !slices.ContainsFunc(targets, func(t target) bool { return t.id == id }) {
			return method.BadParameter(map[string]string{"target": fmt.Sprintf("endpoint '%s' does not exist", id)})
		}
	}
	return err
}

// secretsOf returns the entries "name=NAME,value=BASE64" of a web hook, by their names.
func (s Service) secretsOf(id string) map[string]string {
	hook, _ := s.hiding(collection.Collection{Tree: s.Tree, ID: "name"}).Find(id) // it may have none
	entries, _ := hook["secret"].([]string)
	all := map[string]string{}
	for _, entry := range entries {
		if name, _, err := pair(entry); err == nil {
			all[name] = entry
		}
	}
	return all
}

// keptSecrets gives entries without a value the one that they had: clients send back the
// names that they were shown.
func keptSecrets(entries []string, before map[string]string) (all []string) {
	for _, entry := range entries {
		all = append(all, cmp.Or(before[strings.TrimPrefix(entry, "name=")], entry))
	}
	return all
}

// complete adds its origin to a thing in an answer, and the names of its secrets.
func (s Service) complete(r method.Record) {
	r.Preset("origin", "user-created")
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s.secretsOf(r["name"].(string)))) {
		names = append(names, "name="+name)
	}
	if names != nil {
		r["secret"] = names
	}
}

// hiding is the collection of what root alone may read of the same things.
func (s Service) hiding(k collection.Collection) collection.Collection {
	k.File, k.Of, k.Check, k.Builtin = secrets, definitions.NotificationSecrets, nil, nil
	return k
}

// keep writes secrets into their own file, and all else where everybody may read it.
func (s Service) keep(k collection.Collection, do func(context.Context, *method.Call) error) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		if err := checkParameters(c); err != nil {
			return err
		}
		id := c.Values["name"]
		own := &method.Call{Caller: c.Caller, Rights: c.Rights, Lists: c.Lists, Values: schema.Values{"name": id}}
		shown := &method.Call{Caller: c.Caller, Rights: c.Rights, Lists: c.Lists, Values: schema.Values{}}
		kind := definitions.NotificationSecrets.Types[k.Kind]
		for key, value := range c.Values {
			if kind != nil && key != "name" && definitions.NotificationSecrets.Base[key] != nil {
				own.Values[key] = value
			} else {
				shown.Values[key] = value
			}
		}
		delete(shown.Values, "delete")
		for _, key := range schema.SplitList(c.Values["delete"]) {
			if kind != nil && definitions.NotificationSecrets.Base[key] != nil {
				own.Values["delete"] += " " + key
			} else {
				shown.Values["delete"] += " " + key
			}
		}
		if written := c.Values[matcher.Key]; written != "" { // the file has it in one line
			x, err := matcher.Parse(written)
			if err != nil {
				return method.BadParameter(map[string]string{matcher.Key: err.Error()})
			}
			shown.Values[matcher.Key] = x.String()
		}
		if isBuiltin(id) {
			shown.Values["origin"] = "modified-builtin"
		}
		if own.Has("secret") {
			own.Lists = map[string][]string{"secret": keptSecrets(c.Parts("secret"), s.secretsOf(id))}
		}
		if err := do(ctx, shown); err != nil {
			return err
		}
		if len(own.Values) == 1 {
			return nil
		}
		h := s.hiding(k)
		if _, err := h.Find(id); err != nil {
			return h.Add(ctx, own)
		}
		return h.Set(ctx, own)
	}
}

// drop removes a thing that nobody refers to, with its secrets.
func (s Service) drop(k collection.Collection) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		id := c.Values["name"]
		_, matchers, err := s.config()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(matchers, func(m section.Parsed) bool { return slices.Contains(m.Values["target"], id) && k.Kind != "matcher" })
		if i >= 0 && !isBuiltin(id) { // which is only reset
			return fmt.Errorf("cannot delete '%s', referenced by: %s", id, matchers[i].ID)
		}
		if err := k.Remove(ctx, c); err != nil {
			return err
		}
		h := s.hiding(k)
		if _, err := h.Find(id); definitions.NotificationSecrets.Types[k.Kind] == nil || err != nil {
			return nil
		}
		return h.Remove(ctx, c)
	}
}

func (s Service) listTargets(context.Context, *method.Call) (any, error) {
	targets, _, err := s.config()
	all := []method.Record{}
	for _, t := range targets {
		r := method.Record{"name": t.id, "type": t.kind, "disable": method.Flag(t.off()), "origin": "user-created"}
		r.Put("origin", t.get("origin"))
		r.Put("comment", t.get("comment"))
		all = append(all, r)
	}
	return all, err
}

func (s Service) listNotified(context.Context, *method.Call) (any, error) {
	targets, err := s.targetsFor(notification.Event{Severity: "error", Time: time.Now(), Fields: map[string]string{"type": "vzdump", "hostname": s.Node}})
	all := []method.Record{}
	for _, t := range targets {
		if s.canDeliver(t) {
			all = append(all, method.Record{"name": t.id, "type": t.kind})
		}
	}
	return all, err
}

// canDeliver reports whether a target has what it needs to reach a person, as far as this node can tell
// without sending. Root's mailbox on the node does not count.
func (s Service) canDeliver(t target) bool {
	if t.kind != "sendmail" && t.kind != "smtp" {
		return true
	}
	to, err := s.receivers(t)
	if err == nil && t.kind == "sendmail" {
		_, err = exec.LookPath("sendmail")
	}
	return err == nil && !slices.Equal(to, []string{"root"})
}

// values are those that events have: what happens here, and where.
func (s Service) values(context.Context, *method.Call) (any, error) {
	nodes, err := readNodes(s.Tree)
	all := []method.Record{}
	for _, kind := range []string{"acme", "alert", "ceph", "fencing", "multipath", "package-updates", "replication", "snapshot", SystemMail, "test", "update", "vzdump"} {
		all = append(all, method.Record{"field": "type", "value": kind})
	}
	for _, node := range nodes {
		all = append(all, method.Record{"field": "hostname", "value": node})
	}
	return all, err
}
