package files

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// An object is what a file is about in the API. Who may use its methods may do the same
// with the file.
type object struct {
	at     string        // path of its methods
	values schema.Values // what the file's path tells of the parameters in that path

	// kinds are the paths of the methods about the things that have a section each, by the
	// type of the section; "" is for all types. The last parameter is what a thing is called.
	kinds map[string]string

	// read and write are for methods that answer everybody with what they may see, and judge
	// by themselves.
	read, write []method.Need
}

// objects are the files about something of the whole cluster. What is not here is for
// root alone.
var objects = map[string]object{
	"alerts.cfg":                    {kinds: map[string]string{"": "/etcpve/alerts/rules/{id}", "silence": "/etcpve/alerts/silences/{id}", "heartbeat": "/etcpve/alerts/heartbeats/{id}"}},
	"ceph/cluster.cfg":              {read: method.On("/", "Sys.Audit")}, // only root writes it: an osd section can erase a disk
	"corosync.conf":                 {at: "/cluster/config/nodes"},
	"datacenter.cfg":                {at: "/cluster/options", read: method.On("/", "Sys.Audit")},
	"domains.cfg":                   {kinds: map[string]string{"": "/access/domains/{realm}"}},
	layout.ClusterFirewall:          {at: "/cluster/firewall/options"},
	"ha/groups.cfg":                 {kinds: map[string]string{"": "/cluster/ha/groups/{group}"}},
	"ha/resources.cfg":              {kinds: map[string]string{"": "/cluster/ha/resources/{sid}"}},
	"ha/rules.cfg":                  {kinds: map[string]string{"": "/cluster/ha/rules/{rule}"}},
	"jobs.cfg":                      {kinds: jobMethods, read: method.On("/", "Sys.Audit")},
	"maintenance.cfg":               {read: method.On("/", "Sys.Audit"), write: method.On("/", "Sys.Modify", "Sys.PowerMgmt")},
	"mapping/directory.cfg":         {kinds: map[string]string{"": "/cluster/mapping/dir/{id}"}},
	"mapping/pci.cfg":               {kinds: map[string]string{"": "/cluster/mapping/pci/{id}"}},
	"mapping/usb.cfg":               {kinds: map[string]string{"": "/cluster/mapping/usb/{id}"}},
	"multipath.cfg":                 {read: method.On("/", "Sys.Audit"), write: method.On("/", "Sys.Modify")},
	"multipath-overrides.conf":      {at: "/cluster/multipath/overrides"},
	"notifications.cfg":             {kinds: map[string]string{"": "/cluster/notifications/endpoints/{type}/{name}", "matcher": "/cluster/notifications/matchers/{name}"}},
	"quota.cfg":                     {read: method.On("/pool", "Pool.Audit"), write: method.On("/", "Permissions.Modify")},
	"replication.cfg":               {read: method.On("/vms", "VM.Audit"), write: method.On("/vms", "VM.Replicate")},
	"remote-replication.cfg":        {read: method.On("/vms", "VM.Audit"), write: append(method.On("/vms", "VM.Replicate"), method.On("/", "Sys.Modify")...)},
	"status.cfg":                    {kinds: map[string]string{"": "/cluster/metrics/server/{id}"}},
	"storage.cfg":                   {kinds: map[string]string{"": "/storage/{storage}"}, read: method.OneOn("/storage/{storage}", "Datastore.Audit", "Datastore.AllocateSpace")},
	"user.cfg":                      {read: method.On("/access", "Sys.Audit"), write: method.On("/", "Permissions.Modify")},
	"virtual-guest/cpu-models.conf": {kinds: map[string]string{"": "/cluster/qemu/custom-cpu-models/{cputype}"}},
}

// jobMethods has no entry for all types, so a section of an unknown type is for root alone.
var jobMethods = map[string]string{
	"vzdump": "/cluster/backup/{id}", "realm-sync": "/cluster/jobs/realm-sync/{id}",
	"pull": "/etcpve/jobs/pull/{id}", "verify": "/etcpve/jobs/verify/{id}", "prune": "/etcpve/jobs/prune/{id}",
	"snapshot": "/etcpve/jobs/snapshot/{id}", "update": "/etcpve/jobs/update/{id}", "cluster-backup": "/etcpve/jobs/cluster-backup/{id}",
}

// objectOf returns what a file is about, if that is not a guest's configuration.
func objectOf(name string) (o object, ok bool) {
	if o, ok = objects[name]; ok {
		return o, true
	}
	if name == journal.LastFenceFile || name == actions.OrdersFile {
		return object{read: method.On("/", "Sys.Audit")}, true
	}
	if vmid, ok := layout.PowerOf(name); ok {
		return object{values: schema.Values{"vmid": fmt.Sprint(vmid)}, read: method.On("/vms/{vmid}", "VM.Audit"), write: method.On("/vms/{vmid}", "VM.PowerMgmt")}, true
	}
	if vmid, ok := layout.FirewallOf(name); ok {
		return object{at: "/nodes/{node}/qemu/{vmid}/firewall/options", values: schema.Values{"vmid": fmt.Sprint(vmid)}}, true
	}
	parts := strings.Split(name, "/")
	if len(parts) == 3 && parts[0] == "nodes" {
		if slices.Contains(hostfiles.Names, parts[2]) {
			audit := method.On("/nodes/{node}", "Sys.Audit")
			if parts[2] == hostfiles.Hosts { // as its method
				audit = method.On("/", "Sys.Audit")
			}
			return object{values: schema.Values{"node": parts[1]}, read: audit, write: method.On("/nodes/{node}", "Sys.Modify")}, true
		}
		at, ok := map[string]string{"config": "/nodes/{node}/config", "host.fw": "/nodes/{node}/firewall/options"}[parts[2]]
		return object{at: at, values: schema.Values{"node": parts[1]}}, ok
	}
	return o, false
}

// nobody is the refusal of all but root.
func nobody(name string) error {
	return &method.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("Permission check failed (%s: user != root@pam)", name)}
}

// secret reports whether a file is for root in person, such as the keys of nodes.
func secret(name string) bool {
	return layout.IsPrivate(name) || filepath.Ext(name) == ".key"
}

// use refuses a caller who may not use a method with these parameters. One that judges
// nobody itself is for root alone here.
func (d domain) use(c *method.Call, name, at string, values schema.Values) error {
	m := method.Find(d.Methods(), at)
	if m == nil || m.Needs == nil && m.Authorize == nil && m.For != method.Root {
		return nobody(name)
	}
	return m.Refuse(d.with(c, values))
}

// with is a call by the same caller with other parameters.
func (d domain) with(c *method.Call, values schema.Values) *method.Call {
	return &method.Call{Caller: c.Caller, Rights: c.Rights, Values: values, From: c.From, Site: c.Site}
}

func (d domain) may(c *method.Call, needs []method.Need, values schema.Values) error {
	for _, need := range needs {
		if err := d.with(c, values).May(need); err != nil {
			return err
		}
	}
	return nil
}

// mayRead refuses a caller who may not read a text of a file.
func (d domain) mayRead(c *method.Call, name, text string) error {
	if c.Root() || c.Shell() {
		return nil
	}
	if secret(name) {
		return nobody(name)
	}
	if g, ok := layout.GuestOf(name); ok {
		return d.may(c, method.On("/vms/{vmid}", "VM.Audit"), schema.Values{"vmid": fmt.Sprint(g.VMID)})
	}
	o, ok := objectOf(name)
	switch {
	case !ok:
		return nobody(name)
	case o.kinds == nil && o.read != nil:
		return d.may(c, o.read, o.values)
	case o.kinds == nil:
		return d.use(c, name, "GET "+o.at, o.values)
	}
	all := sections(name, text)
	if len(all) == 0 {
		all[""] = thing{}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		at, values := o.thing(all[id].kind, id)
		err := d.may(c, o.read, values)
		if o.read == nil {
			err = d.use(c, name, "GET "+at, values)
		}
		if err != nil && id != "" && strings.Contains(err.Error(), "/"+id+",") { // the refusal names what the caller may not see
			return &method.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("Permission check failed (%s has entries that you may not see)", name)}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// thing is where the methods about a thing are, and the parameters that name it.
func (o object) thing(kind, id string) (at string, values schema.Values) {
	at = o.kinds[kind]
	if at == "" {
		at = o.kinds[""]
	}
	at = strings.ReplaceAll(at, "{type}", kind)
	values = schema.Values{}
	for _, name := range method.Names(at) {
		values[name] = id
	}
	return at, values
}

// A thing is what a section says, or several of the same name.
type thing struct {
	kind    string
	entries []section.Entry
}

// sections are the things that a file is about.
func sections(name, text string) map[string]thing {
	all, bare := map[string]thing{}, ""
	if of, ok := format.Sectioned(name); ok {
		bare = of.Bare
	}
	for _, s := range section.ParseDocument(text, bare).Sections {
		one := all[s.ID]
		one.kind, one.entries = s.Type, append(one.entries, s.Entries...)
		all[s.ID] = one
	}
	return all
}

// difference is what has to be given to a method for one thing to become another.
func difference(before, after thing) schema.Values {
	was, is, gone := schema.Values{}, schema.Values{}, []string{}
	for _, e := range before.entries {
		was[e.Key] += e.Value + "\n"
	}
	for _, e := range after.entries {
		is[e.Key] += e.Value + "\n"
	}
	for key := range was {
		if _, stays := is[key]; !stays {
			gone = append(gone, key)
		}
	}
	maps.DeleteFunc(is, func(key, value string) bool { return was[key] == value })
	for key, value := range is {
		is[key] = strings.TrimSuffix(value, "\n")
	}
	if len(gone) > 0 {
		slices.Sort(gone)
		is["delete"] = strings.Join(gone, ",")
	}
	return is
}
