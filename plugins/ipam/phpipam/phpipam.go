// Package phpipam keeps subnets and addresses in a section of phpIPAM, through its REST API.
package phpipam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
)

// A Backend is one section of a phpIPAM server.
type Backend struct {
	*ipam.Client
	section json.Number
}

// New returns the backend for a section of sdn/ipams.cfg.
func New(tree pvefs.Tree, s sdn.Server) Backend {
	return Backend{ipam.NewClient(tree, s, "Token", "", s.Get("token")), json.Number(s.Get("section"))}
}

// An object is a subnet or an address. Numbers are strings in versions before 1.6.
type object struct {
	ID          json.Number `json:"id"`
	Section     json.Number `json:"sectionId"`
	IP          netip.Addr  `json:"ip"`
	Hostname    string      `json:"hostname"`
	MAC         string      `json:"mac"`
	Description string      `json:"description"`
	IsGateway   any         `json:"is_gateway"`

	Network string `json:"subnet"`
	Mask    any    `json:"mask"`
	VRF     any    `json:"vrfId"`
}

// errNothing is a search without a result, which has the status 404, or 200 in some versions.
var errNothing = errors.New("nothing found")

// call sends a request and reads the data of the response.
func (b Backend) call(ctx context.Context, verb, path string, body, data any) error {
	var response struct {
		Success any             `json:"success"`
		Message string          `json:"message"`
		Data    json.RawMessage `json:"data"`
	}
	err := b.Do(ctx, verb, path, body, &response)
	isRefused := err == nil && !isTrue(response.Success)
	switch {
	case ipam.HasStatus(err, http.StatusNotFound) && strings.Contains(err.Error(), `"No `), isRefused && strings.HasPrefix(response.Message, "No "):
		return errNothing
	case isRefused:
		return fmt.Errorf("%s %s: %s", verb, path, response.Message)
	case err != nil || data == nil || response.Data == nil:
		return err
	}
	return json.Unmarshal(response.Data, data)
}

func isTrue(value any) bool { return value == true || fmt.Sprint(value) == "1" }

// search returns the objects of a GET request, which may be none.
func (b Backend) search(ctx context.Context, path string) (found []object, err error) {
	if err := b.call(ctx, http.MethodGet, path, nil, &found); !errors.Is(err, errNothing) {
		return found, err
	}
	return nil, nil
}

// findSubnet returns a subnet of the section, which has no ID if it does not exist.
func (b Backend) findSubnet(ctx context.Context, subnet netip.Prefix) (object, error) {
	found, err := b.search(ctx, "/subnets/cidr/"+subnet.String()+"/")
	for _, o := range found {
		if o.Section == b.section {
			return o, nil
		}
	}
	return object{}, err
}

// AddSubnet creates a subnet unless it exists. It nests it in the smallest one that contains it,
// as a section in strict mode demands.
func (b Backend) AddSubnet(ctx context.Context, subnet netip.Prefix) (created bool, err error) {
	if s, err := b.findSubnet(ctx, subnet); err != nil || s.ID != "" {
		return false, err
	}
	outer, _, err := b.relatives(ctx, subnet, object{})
	if err != nil {
		return false, err
	}
	body := map[string]any{"subnet": subnet.Addr(), "mask": strconv.Itoa(subnet.Bits()), "sectionId": b.section}
	if len(outer) > 0 {
		body["masterSubnetId"] = outer[len(outer)-1].ID
	}
	return true, b.call(ctx, http.MethodPost, "/subnets/", body, nil)
}

// RemoveSubnet deletes a subnet, unless somebody has described it or nested others in it. The
// server would delete those too, with their addresses.
func (b Backend) RemoveSubnet(ctx context.Context, subnet netip.Prefix) error {
	s, err := b.findSubnet(ctx, subnet)
	if err != nil || s.ID == "" || s.Description != "" {
		return err
	}
	path := "/subnets/" + s.ID.String() + "/"
	nested, err := b.search(ctx, path+"slaves/")
	if err != nil && !ipam.HasStatus(err, http.StatusNotFound) {
		return err
	}
	if len(nested) > 0 {
		return nil
	}
	return b.call(ctx, http.MethodDelete, path, nil, nil)
}

func (b Backend) addressesIn(ctx context.Context, subnet object) ([]object, error) {
	return b.search(ctx, "/subnets/"+subnet.ID.String()+"/addresses/")
}

// List returns the addresses in a subnet.
func (b Backend) List(ctx context.Context, subnet netip.Prefix) (all []ipam.Record, err error) {
	s, err := b.findSubnet(ctx, subnet)
	if err != nil || s.ID == "" {
		return nil, err
	}
	found, err := b.addressesIn(ctx, s)
	for _, o := range found {
		all = append(all, ipam.Record{ID: o.ID.String(), IP: o.IP, Hostname: o.Hostname, MAC: o.MAC, Description: o.Description, Gateway: isTrue(o.IsGateway)})
	}
	return all, err
}

// Put creates or updates an address.
func (b Backend) Put(ctx context.Context, subnet netip.Prefix, r ipam.Record) (netip.Addr, error) {
	body := map[string]any{"hostname": r.Hostname, "description": r.Description}
	if r.MAC != "" {
		body["mac"] = r.MAC
	}
	if r.Gateway {
		body["is_gateway"] = 1
	}
	if r.ID != "" {
		return r.IP, b.call(ctx, http.MethodPatch, "/addresses/"+r.ID, body, nil)
	}
	s, err := b.findSubnet(ctx, subnet)
	switch id := s.ID; {
	case err != nil:
	case id == "":
		err = fmt.Errorf("subnet %s does not exist in section %s", subnet, b.section)
	case r.IP.IsValid():
		body["ip"], body["subnetId"] = r.IP, id
		err = b.call(ctx, http.MethodPost, "/addresses/", body, nil)
	default:
		if err = b.call(ctx, http.MethodPost, "/addresses/first_free/"+id.String()+"/", body, &r.IP); errors.Is(err, errNothing) {
			err = ipam.ErrFull
		}
	}
	return r.IP, err
}

// Remove deletes an address.
func (b Backend) Remove(ctx context.Context, r ipam.Record) error {
	return b.call(ctx, http.MethodDelete, "/addresses/"+r.ID+"/", nil, nil)
}
