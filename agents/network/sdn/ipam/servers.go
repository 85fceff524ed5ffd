package ipam

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"etcpve/cfs/format/sdn"
)

// withBackend uses an external IPAM by its name. It does nothing for the name "".
func (r Registry) withBackend(z Zone, name string, use func(Backend) error) error {
	if name == "" {
		return nil
	}
	open := r.Plugins.IPAMs[z.IPAMs[name].Type]
	if open == nil {
		return fmt.Errorf("IPAM '%s' does not exist", name)
	}
	if err := use(open(z.IPAMs[name])); err != nil {
		return fmt.Errorf("IPAM '%s': %w", name, err)
	}
	return nil
}

func recordOf(a sdn.Address) Record {
	r := Record{IP: a.IP, Gateway: a.Gateway, Hostname: a.Hostname, MAC: a.MAC}
	if a.VMID != 0 {
		r.Description = fmt.Sprint("vmid:", a.VMID)
	}
	return r
}

// belongsTo reports whether a record was made for an address, and not by another user of the IPAM.
func (r Record) belongsTo(a sdn.Address) bool {
	return r.IP == a.IP && r.Gateway == a.Gateway && (a.Gateway || strings.EqualFold(r.MAC, a.MAC))
}

// register brings the external servers from the old address to the new one.
func (r Registry) register(ctx context.Context, z Zone, c *Replacement) error {
	staysInIPAM := c.Old.IP == c.New.IP && c.Old.Subnet == c.New.Subnet && c.Old.Registered.IPAM == c.New.Registered.IPAM
	if !staysInIPAM {
		if err := r.unregisterAddress(ctx, z, c.Old); err != nil {
			return err
		}
	}
	if err := r.withBackend(z, c.New.Registered.IPAM, func(b Backend) error { return putRecord(ctx, b, c) }); err != nil {
		return err
	}
	if err := r.unregisterNames(ctx, z, c.Old, c.New); err != nil {
		return err
	}
	for _, record := range []sdn.Record{c.New.Registered.Forward, c.New.Registered.Reverse} {
		if err := r.changeName(ctx, z, record, c.New, NameServer.Add); err != nil {
			return fmt.Errorf("error add dns record %s: %w", record.Name, err)
		}
	}
	return nil
}

func putRecord(ctx context.Context, b Backend, c *Replacement) error {
	records, err := b.List(ctx, c.New.Subnet)
	if err != nil {
		return err
	}
	want := recordOf(c.New)
	if i := slices.IndexFunc(records, func(r Record) bool { return r.IP == want.IP }); i >= 0 {
		switch known := records[i]; {
		case want.Gateway && known.MAC == "": // routers are often entered by hand
			return nil
		case known.belongsTo(c.New) && strings.EqualFold(known.Hostname, want.Hostname):
			return nil
		case known.belongsTo(c.New) || known.belongsTo(c.Old):
			want.ID = known.ID
		default:
			return &TakenError{want.IP}
		}
	}
	_, err = b.Put(ctx, c.New.Subnet, want)
	c.isCreated = c.isCreated || err == nil && want.ID == ""
	return err
}

// unregisterAddress deletes the record of an address, unless its IPAM is no longer configured.
func (r Registry) unregisterAddress(ctx context.Context, z Zone, a sdn.Address) error {
	if _, isKnown := z.IPAMs[a.Registered.IPAM]; !isKnown {
		return nil
	}
	return r.withBackend(z, a.Registered.IPAM, func(b Backend) error {
		records, err := b.List(ctx, a.Subnet)
		if i := slices.IndexFunc(records, func(r Record) bool { return r.belongsTo(a) }); i >= 0 {
			return b.Remove(ctx, records[i])
		}
		return err
	})
}

// unregisterNames deletes the DNS records of an address that its successor does not have too.
func (r Registry) unregisterNames(ctx context.Context, z Zone, old, next sdn.Address) error {
	for _, record := range []sdn.Record{old.Registered.Forward, old.Registered.Reverse} {
		isKept := old.IP == next.IP && (record == next.Registered.Forward || record == next.Registered.Reverse)
		if _, isKnown := z.DNS[record.Server]; isKept || !isKnown {
			continue
		}
		if err := r.changeName(ctx, z, record, old, NameServer.Remove); err != nil && !HasStatus(err, http.StatusNotFound) {
			return fmt.Errorf("delete DNS record %s: %w", record.Name, err)
		}
	}
	return nil
}

func (r Registry) changeName(ctx context.Context, z Zone, record sdn.Record, a sdn.Address, change func(NameServer, context.Context, string, Name) error) error {
	return r.withNameServer(z, record.Server, func(server NameServer) (err error) {
		zone := record.Zone
		if zone == "" {
			if zone, err = server.ReverseZone(ctx, a.IP); err != nil {
				return err
			}
		}
		return change(server, ctx, zone, Name{Host: record.Name, IP: a.IP, IsPointer: record.Zone == ""})
	})
}

// withNameServer uses a DNS server by its name. It does nothing for the name "".
func (r Registry) withNameServer(z Zone, name string, use func(NameServer) error) error {
	if name == "" {
		return nil
	}
	open := r.Plugins.DNS[z.DNS[name].Type]
	if open == nil {
		return fmt.Errorf("DNS server '%s' does not exist", name)
	}
	if err := use(open(z.DNS[name])); err != nil {
		return fmt.Errorf("DNS server '%s': %w", name, err)
	}
	return nil
}
