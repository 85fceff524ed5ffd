package files

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/ha"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/property"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// kinds are the stacks of the types of service.
var kinds = map[string]layout.Kind{"vm": layout.QEMU, "ct": layout.LXC}

// Homes returns a function that names the node of a service's guest, "" if there is none. A guest
// whose file was moved or removed belongs to the node that holds it.
func (t Tree) Homes() (func(sid string) string, error) {
	fileNode, err := t.fileNodes()
	status, _ := t.Status() // it only spares the look at the records of settled services
	v := cmp.Or(t.View, view.Of(t.Root))
	return func(sid string) string {
		node := fileNode(sid)
		s := status.Services[sid]
		if s != nil && s.Node == node {
			return node
		}
		kind, id, _ := strings.Cut(sid, ":")
		vmid, _ := layout.ParseVMID(id)
		switch r, err := holding.Read(v, vmid); {
		case err != nil && s != nil: // the guest may still run there
			return s.Node
		case r.Holds(kinds[kind]):
			return r.Node
		}
		return node
	}, err
}

// fileNodes is Homes by the files alone. Its answers are all of one moment.
func (t Tree) fileNodes() (func(sid string) string, error) {
	guests, err := t.guests()
	byVMID := make(map[uint32]*layout.Guest, len(guests))
	for i, g := range guests {
		byVMID[g.VMID] = &guests[i]
	}
	return func(sid string) string {
		kind, id, _ := strings.Cut(sid, ":")
		vmid, valid := layout.ParseVMID(id)
		if g := byVMID[vmid]; valid && g != nil && g.Kind == kinds[kind] {
			return g.Node
		}
		return ""
	}, err
}

func (t Tree) guests() ([]layout.Guest, error) {
	if t.View != nil {
		return t.View.Guests()
	}
	return guestkit.All(t.Root)
}

// Configured returns the configured resources whose guest exists. One with an unknown state or group is ignored,
// and another invalid option keeps its default. Both are Mistakes that come with the resources.
func (t Tree) Configured() (map[string]ha.Resource, error) {
	text, err := t.Read(Resources)
	if err != nil {
		return nil, err
	}
	if text == "" { // without HA the list of all guests is not worth reading
		return map[string]ha.Resource{}, nil
	}
	home, err := t.Homes()
	if err != nil {
		return nil, err
	}
	var mistakes Mistakes
	all := map[string]ha.Resource{}
	for _, s := range section.ParseDocument(text, "").Sections {
		sid := s.Type + ":" + s.ID
		if home(sid) == "" {
			continue
		}
		r, wrong := parseResource(s)
		for _, text := range wrong {
			mistakes = append(mistakes, fmt.Sprintf("%s: %s: %s", Resources, sid, text))
		}
		r.Node = home(sid)
		all[sid] = r
	}
	return all, mistakes.err()
}

func parseResource(s section.Section) (r ha.Resource, mistakes []string) {
	r = ha.DefaultResource
	if err := definitions.HAResources.WhyStopped(s); err != nil {
		r.Request = ha.WantIgnored
		return r, []string{err.Error() + ", so HA leaves the guest alone"}
	}
	for _, e := range s.Entries {
		if set := options[e.Key]; set == nil || set(&r, e.Value) {
			continue
		}
		effect := "using the default"
		if e.Key == "state" { // it is empty, which may mean that the guest must not run
			r.Request, effect = ha.WantIgnored, "so HA leaves the guest alone"
		}
		mistakes = append(mistakes, fmt.Sprintf("line %d: %s: '%s' is not valid, %s", e.Line, e.Key, e.Value, effect))
	}
	return r, mistakes
}

// Services returns what is asked of each service, whether its guest exists or not.
func (t Tree) Services() (resources.Services, error) {
	text, err := t.Read(Resources)
	return resources.Parse(text), err
}

// options say what the options of a resource mean. They report whether a value
// is understood, and else change nothing.
var options = map[string]func(*ha.Resource, string) bool{
	"state": func(r *ha.Resource, v string) bool {
		request, known := ha.ParseRequest(v)
		if known {
			r.Request = request
		}
		return known
	},
	"auto-rebalance": func(r *ha.Resource, v string) bool {
		allowed := !r.NoRebalance
		known := truth(&allowed, v)
		r.NoRebalance = !allowed
		return known
	},
	"group":        func(r *ha.Resource, v string) bool { r.Group = v; return true },
	"failback":     func(r *ha.Resource, v string) bool { return truth(&r.Failback, v) },
	"max_restart":  func(r *ha.Resource, v string) bool { return whole(&r.MaxRestart, v) },
	"max_relocate": func(r *ha.Resource, v string) bool { return whole(&r.MaxRelocate, v) },
}

// Settings returns what datacenter.cfg says of HA. An option that cannot be
// understood is left at its default, and is one of the Mistakes that come with
// the settings.
func (t Tree) Settings() (ha.Settings, error) {
	s := ha.DefaultSettings
	text, err := t.Read("datacenter.cfg")
	if err != nil {
		return s, err
	}
	var mistakes Mistakes
	for _, line := range settings.Parse(text).Settings() {
		if line.Key == "ha-lease" && !lease(&s.Lease, line.Value) {
			mistakes = append(mistakes, fmt.Sprintf("datacenter.cfg: line %d: ha-lease: '%s' is not valid, using the default", line.Line, line.Value))
		}
		if line.Key != "ha" && line.Key != "crs" {
			continue
		}
		parts, err := property.Split(line.Value)
		if err != nil {
			mistakes = append(mistakes, fmt.Sprintf("datacenter.cfg: line %d: %s: %v, using the defaults", line.Line, line.Key, err))
		}
		for _, p := range parts {
			if set := choices[line.Key+"."+p.Key]; set != nil && !set(&s, p.Value) {
				mistakes = append(mistakes, fmt.Sprintf("datacenter.cfg: line %d: %s: %s: '%s' is not valid, using the default",
					line.Line, line.Key, p.Key, p.Value))
			}
		}
	}
	return s, mistakes.err()
}

// choices say what the options of datacenter.cfg mean. Thresholds and margins
// are per cent there.
var choices = map[string]func(*ha.Settings, string) bool{
	"ha.shutdown_policy": func(s *ha.Settings, v string) bool {
		return word(&s.ShutdownPolicy, v, "freeze", "failover", "migrate", "conditional")
	},
	"crs.ha":                          func(s *ha.Settings, v string) bool { return word(&s.Scheduler, v, "basic", "static", "dynamic") },
	"crs.ha-rebalance-on-start":       func(s *ha.Settings, v string) bool { return truth(&s.RebalanceOnStart, v) },
	"crs.ha-auto-rebalance":           func(s *ha.Settings, v string) bool { return truth(&s.Rebalance.Enabled, v) },
	"crs.ha-auto-rebalance-method":    func(s *ha.Settings, v string) bool { return word(&s.Rebalance.Method, v, "bruteforce", "topsis") },
	"crs.ha-auto-rebalance-threshold": func(s *ha.Settings, v string) bool { return number(&s.Rebalance.Threshold, v, 0.01) },
	"crs.ha-auto-rebalance-margin":    func(s *ha.Settings, v string) bool { return number(&s.Rebalance.Margin, v, 0.01) },
	"crs.ha-auto-rebalance-hold-duration": func(s *ha.Settings, v string) bool {
		return number(&s.Rebalance.Hold, v, 1)
	},
}

func lease(to *ha.Lease, value string) bool {
	n, _ := strconv.Atoi(value) // 0 is out of range
	if ha.Lease(n).OrDefault() != ha.Lease(n) {
		return false
	}
	*to = ha.Lease(n)
	return true
}

func word(to *string, value string, known ...string) bool {
	if !slices.Contains(known, value) {
		return false
	}
	*to = value
	return true
}

func truth(to *bool, value string) bool {
	b, ok := schema.ParseBool(value)
	if ok {
		*to = b
	}
	return ok
}

func whole(to *int, value string) bool {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 {
		return false
	}
	*to = n
	return true
}

func number(to *float64, value string, unit float64) bool {
	f, err := strconv.ParseFloat(value, 64)
	if err != nil || !(f >= 0) {
		return false
	}
	*to = f * unit
	return true
}
