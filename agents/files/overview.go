package files

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// maxWarned is the number of guests up to which their status files are searched for warnings.
const maxWarned = 1000

// drift lists where the git repository, the files and the machines differ, and the agents' warnings.
func (d domain) drift(ctx context.Context, c *method.Call) (any, error) {
	text, _, e1 := d.read(".drift")
	guests, e2 := view.Of(d.Tree).Guests()
	_, follows, e3 := d.read(definitions.GitOpsFile)
	if err := errors.Join(e1, e2, e3); err != nil {
		return nil, err
	}
	entries := []method.Record{}
	add := func(kind, path, reason string) {
		if _, isGuest := layout.GuestOf(path); !isGuest || d.mayRead(c, path, "") == nil {
			entries = append(entries, method.Record{"kind": kind, "path": path, "reason": reason})
		}
	}
	for line := range strings.Lines(text) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		path, reason, _ := strings.Cut(rest, ": ")
		if strings.HasSuffix(kind, ":") { // about no single file
			kind, path, reason = strings.TrimSuffix(kind, ":"), "", rest
		}
		add(kind, path, reason)
	}
	paths := slices.Sorted(maps.Keys(objects))
	for _, g := range guests[:min(len(guests), maxWarned)] {
		paths = append(paths, g.Path())
	}
	for _, path := range paths {
		lines, err := d.statusLines(path)
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		for _, l := range lines {
			if l["key"] == "warning" {
				add("warning", path, fmt.Sprint(l["value"]))
			}
		}
	}
	answer := method.Record{"entries": entries}
	if !follows {
		return answer, nil
	}
	git, err := d.statusLines(definitions.GitOpsFile)
	answer["git"] = git
	return answer, err
}

// statusLines returns the keys and values of a file's status.
func (d domain) statusLines(path string) ([]method.Record, error) {
	text, _, err := d.read(".status/" + path)
	lines := []method.Record{}
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			lines = append(lines, method.Record{"key": key, "value": value})
		}
	}
	return lines, err
}

// addresses lists the MAC addresses and static IP addresses of the guests that the caller may see.
func (d domain) addresses(ctx context.Context, c *method.Call) (any, error) {
	tree := view.Of(d.Tree)
	guests, err := tree.Guests()
	all := []method.Record{}
	for _, g := range guests {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if d.mayRead(c, g.Path(), "") != nil {
			continue
		}
		if config, _, err := tree.Guest(g); err == nil { // else it has just moved or gone
			all = append(all, addressesOf(g, config.Main))
		}
	}
	return all, err
}

func addressesOf(g layout.Guest, s *guest.Section) method.Record {
	macs, ips, bridges := []string{}, []string{}, []string{}
	for _, key := range s.Keys() {
		if series, _, _ := guest.Series(key); series != "net" && series != "ipconfig" {
			continue
		}
		values, _ := s.Values(g.Kind, key) // a malformed line has no address
		if mac := values["macaddr"] + values["hwaddr"]; mac != "" {
			macs = append(macs, mac)
		}
		if values["bridge"] != "" {
			bridges = append(bridges, values["bridge"])
		}
		for _, cidr := range []string{values["ip"], values["ip6"]} {
			if ip, _, isStatic := strings.Cut(cidr, "/"); isStatic {
				ips = append(ips, ip)
			}
		}
	}
	storages := []string{}
	for _, v := range guest.Volumes(g.Kind, s) {
		if id, _, ok := v.Storage(); ok {
			storages = append(storages, id)
		}
	}
	agent, _ := s.Values(g.Kind, "agent")
	return method.Record{"vmid": int64(g.VMID), "storages": storages, "macs": macs, "ips": ips, "bridges": bridges, "agent": method.Flag(schema.IsTrue(agent["enabled"], false))}
}

// leases lists the addresses that guests have taken from the DHCP servers of the SDN.
func (d domain) leases(context.Context, *method.Call) (any, error) {
	lines, err := d.statusLines("sdn/dhcp-leases")
	all := []method.Record{}
	for _, l := range lines {
		node, isLease := strings.CutPrefix(fmt.Sprint(l["key"]), "lease on ")
		if fields := strings.Fields(fmt.Sprint(l["value"])); isLease && len(fields) >= 3 {
			all = append(all, method.Record{"node": node, "vnet": fields[0], "ip": fields[1], "mac": fields[2]})
		}
	}
	return all, err
}
