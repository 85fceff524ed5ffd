// Package netbox keeps subnets and addresses in NetBox, through its REST API.
package netbox

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
)

// A Backend is one NetBox server.
type Backend struct{ *ipam.Client }

// New returns the backend for a section of sdn/ipams.cfg.
func New(tree pvefs.Tree, s sdn.Server) Backend {
	scheme := "token"
	if strings.HasPrefix(s.Get("token"), "nbt_") { // version 2 tokens
		scheme = "Bearer"
	}
	return Backend{ipam.NewClient(tree, s, "Authorization", scheme, s.Get("token"))}
}

// An object is a prefix, an IP address or an IP range.
type object struct {
	ID          json.Number  `json:"id"`
	Address     netip.Prefix `json:"address"`
	DNSName     string       `json:"dns_name"`
	Description string       `json:"description"`

	Start       netip.Prefix `json:"start_address"`
	End         netip.Prefix `json:"end_address"`
	IsPopulated bool         `json:"mark_populated"`
}

// search returns the objects of all pages. It does not follow the URL of the next page, which
// is wrong behind a reverse proxy.
func (b Backend) search(ctx context.Context, path, filter string, subnet netip.Prefix) (all []object, err error) {
	for {
		var page struct {
			Next    string   `json:"next"`
			Results []object `json:"results"`
		}
		query := fmt.Sprintf("?%s=%s&limit=1000&offset=%d", filter, url.QueryEscape(subnet.String()), len(all))
		if err := b.Do(ctx, http.MethodGet, path+query, nil, &page); err != nil {
			return nil, err
		}
		if all = append(all, page.Results...); page.Next == "" || len(page.Results) == 0 {
			return all, nil
		}
	}
}

const (
	prefixes  = "/ipam/prefixes/"
	addresses = "/ipam/ip-addresses/"
	ranges    = "/ipam/ip-ranges/"
)

// findPrefix returns a prefix, which has no ID if it does not exist.
func (b Backend) findPrefix(ctx context.Context, subnet netip.Prefix) (object, error) {
	found, err := b.search(ctx, prefixes, "prefix", subnet)
	if len(found) > 1 {
		return object{}, fmt.Errorf("prefix %s exists %d times, such as in several VRFs", subnet, len(found))
	} else if len(found) == 0 {
		return object{}, err
	}
	return found[0], nil
}

// AddSubnet creates a prefix unless it exists.
func (b Backend) AddSubnet(ctx context.Context, subnet netip.Prefix) (created bool, err error) {
	if p, err := b.findPrefix(ctx, subnet); err != nil || p.ID != "" {
		return false, err
	}
	return true, b.Do(ctx, http.MethodPost, prefixes, map[string]any{"prefix": subnet}, nil)
}

// RemoveSubnet deletes a prefix, unless somebody has described it. The prefixes and ranges in it stay.
func (b Backend) RemoveSubnet(ctx context.Context, subnet netip.Prefix) error {
	p, err := b.findPrefix(ctx, subnet)
	if err != nil || p.ID == "" || p.Description != "" {
		return err
	}
	return b.Do(ctx, http.MethodDelete, prefixes+p.ID.String()+"/", nil, nil)
}

// Unavailable returns the IP ranges that are marked as populated, in which NetBox refuses addresses.
func (b Backend) Unavailable(ctx context.Context, subnet netip.Prefix) (all []sdn.Range, err error) {
	found, err := b.search(ctx, ranges, "parent", subnet)
	if ipam.HasStatus(err, http.StatusNotFound) || ipam.HasStatus(err, http.StatusForbidden) { // an old version, or a token without that right
		return nil, nil
	}
	for _, o := range found {
		if o.IsPopulated {
			all = append(all, sdn.Range{Start: o.Start.Addr(), End: o.End.Addr()})
		}
	}
	return all, err
}

// List returns the addresses in a prefix. As in Proxmox VE, the description is "gateway" or "mac:" and the MAC address.
func (b Backend) List(ctx context.Context, subnet netip.Prefix) (all []ipam.Record, err error) {
	found, err := b.search(ctx, addresses, "parent", subnet)
	for _, o := range found {
		r := ipam.Record{ID: o.ID.String(), IP: o.Address.Addr(), Hostname: o.DNSName, Gateway: o.Description == "gateway"}
		if mac, ok := strings.CutPrefix(o.Description, "mac:"); ok {
			r.MAC = mac
		}
		all = append(all, r)
	}
	return all, err
}

// Put creates or updates an address.
func (b Backend) Put(ctx context.Context, subnet netip.Prefix, r ipam.Record) (netip.Addr, error) {
	body := map[string]any{"dns_name": r.Hostname, "description": ""}
	if r.Gateway {
		body["description"] = "gateway"
	} else if r.MAC != "" {
		body["description"] = "mac:" + r.MAC
	}
	if !r.IP.IsValid() {
		return b.takeNextFree(ctx, subnet, body)
	}
	body["address"] = netip.PrefixFrom(r.IP, subnet.Bits())
	if r.ID != "" {
		return r.IP, b.Do(ctx, http.MethodPatch, addresses+r.ID+"/", body, nil)
	}
	return r.IP, b.Do(ctx, http.MethodPost, addresses, body, nil)
}

func (b Backend) takeNextFree(ctx context.Context, subnet netip.Prefix, body map[string]any) (netip.Addr, error) {
	p, err := b.findPrefix(ctx, subnet)
	if err == nil && p.ID == "" {
		err = fmt.Errorf("prefix %s does not exist", subnet)
	}
	var created object
	if err == nil {
		err = b.Do(ctx, http.MethodPost, prefixes+p.ID.String()+"/available-ips/", body, &created)
	}
	if ipam.HasStatus(err, http.StatusConflict) || err == nil && !created.Address.IsValid() { // older versions answer 204
		err = ipam.ErrFull
	}
	return created.Address.Addr(), err
}

// Remove deletes an address.
func (b Backend) Remove(ctx context.Context, r ipam.Record) error {
	return b.Do(ctx, http.MethodDelete, addresses+r.ID+"/", nil, nil)
}
