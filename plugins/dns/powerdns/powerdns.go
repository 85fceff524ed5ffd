// Package powerdns keeps address and PTR records in the PowerDNS Authoritative Server, through its HTTP API.
package powerdns

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
)

// A Server is one PowerDNS server.
type Server struct {
	*ipam.Client
	ttl          string // seconds
	reverseBits6 int    // the prefix length of IPv6 reverse zones; 0 to search for them
}

// New returns the server for a section of sdn/dns.cfg.
func New(tree string, s sdn.Server) Server {
	bits, _ := strconv.Atoi(s.Get("reversemaskv6"))
	return Server{ipam.NewClient(tree, s, "X-API-Key", "", s.Get("key")), cmp.Or(s.Get("ttl"), "14400"), bits}
}

// An rrset is the records of one name and type.
type rrset struct {
	Name       string   `json:"name"`
	Type       string   `json:"type"`
	TTL        any      `json:"ttl,omitempty"`
	ChangeType string   `json:"changetype"`
	Records    []record `json:"records"`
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

// Add adds a record. Other addresses of the same name stay.
func (s Server) Add(ctx context.Context, zone string, n ipam.Name) error {
	return explain(zone, s.change(ctx, zone, n, true))
}

// Remove deletes a record if it exists.
func (s Server) Remove(ctx context.Context, zone string, n ipam.Name) error {
	return s.change(ctx, zone, n, false)
}

// change replaces the whole set of a name's records, which is all that the API offers.
func (s Server) change(ctx context.Context, zone string, n ipam.Name, add bool) (err error) {
	set, content := rrset{Name: reverseName(n.IP), Type: "PTR", TTL: s.ttl, ChangeType: "REPLACE", Records: []record{}}, n.Host+"."
	if !n.IsPointer {
		set.Name, set.Type, content = n.Host+".", "AAAA", n.IP.String()
		if n.IP.Is4() {
			set.Type = "A"
		}
		if set.Records, err = s.records(ctx, zone, set); err != nil {
			return err
		}
		i := slices.IndexFunc(set.Records, func(r record) bool {
			ip, _ := netip.ParseAddr(r.Content)
			return ip == n.IP
		})
		if exists := i >= 0; exists == add {
			return nil
		} else if exists {
			set.Records = slices.Delete(set.Records, i, i+1)
		}
	}
	if add {
		set.Records = append(set.Records, record{Content: content})
	}
	for i := range set.Records {
		set.Records[i].Name, set.Records[i].Type = set.Name, set.Type
	}
	if len(set.Records) == 0 {
		set.ChangeType, set.TTL = "DELETE", nil
	}
	return s.Do(ctx, http.MethodPatch, zonePath(zone), map[string][]rrset{"rrsets": {set}}, nil)
}

// records returns the stored records of a set. Servers before version 4.6 ignore the filter.
func (s Server) records(ctx context.Context, zone string, of rrset) ([]record, error) {
	var stored struct{ RRSets []rrset }
	err := s.Do(ctx, http.MethodGet, zonePath(zone)+"?"+url.Values{"rrset_name": {of.Name}, "rrset_type": {of.Type}}.Encode(), nil, &stored)
	for _, set := range stored.RRSets {
		if strings.EqualFold(set.Name, of.Name) && set.Type == of.Type {
			return set.Records, nil
		}
	}
	return nil, err
}
