// Package powerdns keeps address and PTR records in the PowerDNS Authoritative Server, through its HTTP API.
package powerdns

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
)

// A Server is one PowerDNS server.
type Server struct {
	*ipam.Client
	ttl          string // seconds
	reverseBits6 int    // the prefix length of IPv6 reverse zones; 0 to search for them
}

// New returns the server for a section of sdn/dns.cfg.
func New(tree pvefs.Tree, s sdn.Server) Server {
	bits, _ := strconv.Atoi(s.Get("reversemaskv6"))
	return Server{ipam.NewClient(tree, s, "X-API-Key", "", s.Get("key")), cmp.Or(s.Get("ttl"), "14400"), bits}
}

// An rrset is the records of one name and type.
type rrset struct {
	Name       string            `json:"name"`
	Type       string            `json:"type"`
	TTL        any               `json:"ttl,omitempty"`
	ChangeType string            `json:"changetype"`
	Records    []record          `json:"records"`
	Comments   []json.RawMessage `json:"comments,omitempty"`
}

type record struct {
	Content  string `json:"content"`
	Disabled bool   `json:"disabled"`
	Name     string `json:"name"`
	Type     string `json:"type"`
}

func zonePath(zone string) string { return "/zones/" + url.PathEscape(zone) }

// CheckZone returns an error unless the server has a zone.
func (s Server) CheckZone(ctx context.Context, zone string) error {
	return explain(zone, s.Do(ctx, http.MethodGet, zonePath(zone)+"?rrsets=false", nil, nil))
}

func explain(zone string, err error) error {
	if ipam.HasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("zone %s does not exist on the server: %w", zone, err)
	}
	return err
}

// reverseName returns the name of an address's PTR record, with the final dot.
func reverseName(ip netip.Addr) string {
	name, format := "in-addr.arpa.", "%[1]d."
	if !ip.Is4() {
		name, format = "ip6.arpa.", "%[2]x.%[3]x."
	}
	for _, b := range ip.AsSlice() {
		name = fmt.Sprintf(format, b, b&0xf, b>>4) + name
	}
	return name
}

// ReverseZone returns the server's longest zone that contains the PTR record of an address.
func (s Server) ReverseZone(ctx context.Context, ip netip.Addr) (longest string, err error) {
	name := reverseName(ip)
	if !ip.Is4() && 0 < s.reverseBits6 && s.reverseBits6 < 128 {
		return name[(128-s.reverseBits6)/4*2:], nil
	}
	var zones []struct{ Name string }
	if err := s.Do(ctx, http.MethodGet, "/zones?dnssec=false", nil, &zones); err != nil {
		return "", err
	}
	for _, z := range zones {
		if strings.HasSuffix(name, "."+strings.ToLower(z.Name)) && len(z.Name) > len(longest) {
			longest = z.Name
		}
	}
	if longest == "" {
		return "", &ipam.StatusError{Status: http.StatusNotFound, Message: "the server has no reverse zone for " + name}
	}
	return longest, nil
}

// Lookup returns the records that stand where a record belongs.
func (s Server) Lookup(ctx context.Context, zone string, n ipam.Name) (all []ipam.Name, err error) {
	sets, err := s.sets(ctx, zone, setOf(n).Name)
	for _, set := range sets {
		for _, r := range set.Records {
			if present, ok := parseRecord(n, set.Type, r); ok && r.Disabled {
				all = append(all, ipam.Name{})
			} else if ok {
				all = append(all, present)
			}
		}
	}
	return all, explain(zone, err)
}

// setOf returns the name and type of the set to which a record belongs.
func setOf(n ipam.Name) rrset {
	switch {
	case n.IsPointer:
		return rrset{Name: reverseName(n.IP), Type: "PTR"}
	case n.IP.Is4():
		return rrset{Name: n.Host + ".", Type: "A"}
	}
	return rrset{Name: n.Host + ".", Type: "AAAA"}
}

// parseRecord reads a record that has the same name as n. It is false for types such as MX and TXT.
func parseRecord(n ipam.Name, kind string, r record) (ipam.Name, bool) {
	switch kind {
	case "A", "AAAA":
		n.IP, _ = netip.ParseAddr(r.Content)
		return n, !n.IsPointer
	case "PTR":
		n.Host = strings.ToLower(strings.TrimSuffix(r.Content, "."))
		return n, n.IsPointer
	}
	return ipam.Name{}, kind == "CNAME"
}

// Add adds a record. Others of the same name stay.
func (s Server) Add(ctx context.Context, zone string, n ipam.Name) error {
	return explain(zone, s.change(ctx, zone, n, true))
}

// Remove deletes a record if it exists.
func (s Server) Remove(ctx context.Context, zone string, n ipam.Name) error {
	return s.change(ctx, zone, n, false)
}

// change replaces the whole set of a name's records, which is all that the API offers. The set keeps its TTL and comments.
func (s Server) change(ctx context.Context, zone string, n ipam.Name, add bool) error {
	set := setOf(n)
	stored, err := s.sets(ctx, zone, set.Name)
	if err != nil {
		return err
	}
	set.ChangeType, set.TTL, set.Records = "REPLACE", s.ttl, []record{}
	if i := slices.IndexFunc(stored, func(o rrset) bool { return o.Type == set.Type && len(o.Records) > 0 }); i >= 0 {
		set.TTL, set.Records = cmp.Or(stored[i].TTL, set.TTL), stored[i].Records
	}
	i := slices.IndexFunc(set.Records, func(r record) bool {
		present, _ := parseRecord(n, set.Type, r)
		return present == n
	})
	switch exists := i >= 0; {
	case exists == add && len(set.Records) > 0:
		return nil
	case exists:
		set.Records = slices.Delete(set.Records, i, i+1)
	case add && n.IsPointer:
		set.Records = append(set.Records, record{Content: n.Host + "."})
	case add:
		set.Records = append(set.Records, record{Content: n.IP.String()})
	}
	for i := range set.Records {
		set.Records[i].Name, set.Records[i].Type = set.Name, set.Type
	}
	for _, o := range stored { // the server deletes them with the last record, unless they are sent again
		if o.Type == set.Type && len(set.Records) == 0 {
			set.Comments = append(set.Comments, o.Comments...)
		}
	}
	if len(set.Records)+len(set.Comments) == 0 {
		set.ChangeType, set.TTL = "DELETE", nil
	}
	return s.Do(ctx, http.MethodPatch, zonePath(zone), map[string][]rrset{"rrsets": {set}}, nil)
}

// sets returns the stored sets of a name. It reads the whole zone, because the server's filter for a
// name leaves out disabled records.
func (s Server) sets(ctx context.Context, zone, name string) ([]rrset, error) {
	var stored struct{ RRSets []rrset }
	err := s.Do(ctx, http.MethodGet, zonePath(zone), nil, &stored)
	return slices.DeleteFunc(stored.RRSets, func(set rrset) bool { return !strings.EqualFold(set.Name, name) }), err
}
