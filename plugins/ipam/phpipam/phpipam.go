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
)

// A Backend is one section of a phpIPAM server.
type Backend struct {
	*ipam.Client
	section json.Number
}

// New returns the backend for a section of sdn/ipams.cfg.
func New(tree string, s sdn.Server) Backend {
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

// subnetID returns the ID of a subnet in the section, or "" if it does not exist.
func (b Backend) subnetID(ctx context.Context, subnet netip.Prefix) (json.Number, error) {
	var found []object
	if err := b.call(ctx, http.MethodGet, "/subnets/cidr/"+subnet.String()+"/", nil, &found); err != nil && !errors.Is(err, errNothing) {
		return "", err
	}
	for _, o := range found {
		if o.Section == b.section {
			return o.ID, nil
		}
	}
	return "", nil
}

// AddSubnet creates a subnet unless it exists.
func (b Backend) AddSubnet(ctx context.Context, subnet netip.Prefix) (created bool, err error) {
	if id, err := b.subnetID(ctx, subnet); err != nil || id != "" {
		return false, err
	}
	body := map[string]any{"subnet": subnet.Addr(), "mask": strconv.Itoa(subnet.Bits()), "sectionId": b.section}
	return true, b.call(ctx, http.MethodPost, "/subnets/", body, nil)
}

// RemoveSubnet deletes a subnet if it exists.
func (b Backend) RemoveSubnet(ctx context.Context, subnet netip.Prefix) error {
	id, err := b.subnetID(ctx, subnet)
	if err != nil || id == "" {
		return err
	}
	return b.call(ctx, http.MethodDelete, "/subnets/"+id.String()+"/", nil, nil)
}

// List returns the addresses in a subnet.
func (b Backend) List(ctx context.Context, subnet netip.Prefix) (all []ipam.Record, err error) {
	id, err := b.subnetID(ctx, subnet)
	if err != nil || id == "" {
		return nil, err
	}
	var found []object
	if err := b.call(ctx, http.MethodGet, "/subnets/"+id.String()+"/addresses/", nil, &found); err != nil && !errors.Is(err, errNothing) {
		return nil, err
	}
	for _, o := range found {
		all = append(all, ipam.Record{ID: o.ID.String(), IP: o.IP, Hostname: o.Hostname, MAC: o.MAC, Description: o.Description, Gateway: isTrue(o.IsGateway)})
	}
	return all, nil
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
	id, err := b.subnetID(ctx, subnet)
	switch {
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
