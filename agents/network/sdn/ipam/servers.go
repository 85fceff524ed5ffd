package ipam

import (
	"context"
	"fmt"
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

// belongsTo reports whether a record is still the one that was made for an address. Somebody may
// have replaced it, or have named a gateway's record to keep it.
func (r Record) belongsTo(a sdn.Address) bool {
	if r.IP != a.IP || r.Gateway != a.Gateway || a.Registered.Foreign.IPAM {
		return false
	}
	if a.Gateway {
		return r.Hostname == "" && r.MAC == "" && r.Description == ""
	}
	return strings.EqualFold(r.MAC, a.MAC)
}

// register brings the external servers from the old address to the new one, and notes in the new
// one which of its records are somebody else's. Stored has the addresses before the change.
func (r Registry) register(ctx context.Context, z Zone, stored []sdn.Address, c *Replacement) error {
	if !c.staysInIPAM() {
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
	return r.registerNames(ctx, z, stored, c)
}

func (c *Replacement) staysInIPAM() bool {
	return c.Old.IP == c.New.IP && c.Old.Subnet == c.New.Subnet && c.Old.Registered.IPAM == c.New.Registered.IPAM
}

func putRecord(ctx context.Context, b Backend, c *Replacement) error {
	records, err := b.List(ctx, c.New.Subnet)
	if err != nil {
		return err
	}
	want := recordOf(c.New)
	if i := slices.IndexFunc(records, func(r Record) bool { return r.IP == want.IP }); i >= 0 {
		known := records[i]
		hasSameMAC := strings.EqualFold(known.MAC, want.MAC)
		// Proxmox VE, or an attempt that was interrupted, has described it as this guest's.
		namesGuest := hasSameMAC && want.Description != "" && known.Description == want.Description
		isOurs := c.isCreated || namesGuest || c.staysInIPAM() && known.belongsTo(c.Old)
		switch {
		case isOurs && hasSameMAC && strings.EqualFold(known.Hostname, want.Hostname):
			return nil
		case isOurs:
			want.ID = known.ID
		case hasSameMAC && !known.Gateway, want.Gateway && (known.Gateway || known.MAC == ""): // routers are often entered by hand
			c.New.Registered.Foreign.IPAM = true
			return nil
		default:
			return &TakenError{want.IP}
		}
	}
	_, err = b.Put(ctx, c.New.Subnet, want)
	c.isCreated = c.isCreated || err == nil && want.ID == ""
	return err
}

// unregisterAddress deletes the record that was made for an address, unless its IPAM is no longer configured.
func (r Registry) unregisterAddress(ctx context.Context, z Zone, a sdn.Address) error {
	if _, isKnown := z.IPAMs[a.Registered.IPAM]; !isKnown || a.Registered.Foreign.IPAM {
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
