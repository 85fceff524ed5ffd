package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"etcpve/agents/kit/lock"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A Registry changes the addresses of a tree. An address is stored only after the external
// servers have it, and removed only after they have dropped it, so a change can be repeated.
type Registry struct {
	Tree    pvefs.Tree
	Plugins Plugins
}

// errOutdated says that another node has changed an address since it was read.
var errOutdated = errors.New("the address was changed by somebody else in the meantime")

// A TakenError says that an address is in use.
type TakenError struct{ IP netip.Addr }

func (e *TakenError) Error() string { return fmt.Sprintf("IP '%s' already exist", e.IP) }

// A Replacement replaces one address by another. Old is zero for a new address, and New for one that is released.
type Replacement struct {
	Old, New sdn.Address

	isCreated  bool         // the external IPAM did not have New before this attempt
	addedNames []sdn.Record // likewise, on DNS servers
	conflict   error        // why a DNS record of New is left out
}

// Read returns the stored addresses.
func (r Registry) Read() (*sdn.Addresses, error) { return sdn.ReadAddresses(view.Of(r.Tree)) }

func (r Registry) edit(ctx context.Context, change func(*sdn.Addresses) error) error {
	if err := r.Tree.MkdirAll(filepath.Dir(sdn.AddressesFile)); err != nil {
		return err
	}
	return r.Tree.Edit(ctx, sdn.AddressesFile, func(content []byte) ([]byte, error) {
		stored, err := sdn.ParseAddresses(string(content))
		if err == nil {
			err = change(stored)
		}
		if err != nil {
			return nil, err
		}
		return stored.Encode()
	})
}

// withZone runs a change of a zone. External servers cannot compare before they write, as the
// file system does, so nodes take turns in a zone that uses any.
func (r Registry) withZone(ctx context.Context, z Zone, isExternal bool, change func(context.Context, *sdn.Addresses) error) error {
	run := func(ctx context.Context) error {
		stored, err := r.Read()
		if err != nil {
			return err
		}
		return change(ctx, stored)
	}
	if isExternal || slices.ContainsFunc(z.Networks, func(n Network) bool {
		return z.externalIPAM(n) != "" || n.Settings.DNS != "" || n.Settings.ReverseDNS != ""
	}) {
		return lock.With(ctx, r.Tree, "sdn-addresses-"+z.Name, run)
	}
	return run(ctx)
}

// AddSubnet starts to manage a network, or moves it to the IPAM that its zone has now.
func (r Registry) AddSubnet(ctx context.Context, z Zone, n Network) error {
	return r.withZone(ctx, z, false, func(ctx context.Context, stored *sdn.Addresses) (err error) {
		subnet := sdn.ManagedSubnet{Zone: z.Name, Prefix: n.Prefix, Registered: sdn.Registration{IPAM: z.externalIPAM(n)}}
		if old, ok := findSubnet(stored, z.Name, n.Prefix); ok && old.Registered.IPAM == subnet.Registered.IPAM {
			return nil
		}
		err = r.withBackend(z, subnet.Registered.IPAM, func(b Backend) error {
			subnet.Registered.Created, err = b.AddSubnet(ctx, n.Prefix)
			return err
		})
		if err != nil {
			return err
		}
		return r.edit(ctx, func(stored *sdn.Addresses) error {
			stored.PutSubnet(subnet)
			return nil
		})
	})
}

func findSubnet(stored *sdn.Addresses, zone string, prefix netip.Prefix) (sdn.ManagedSubnet, bool) {
	for _, s := range stored.Subnets() {
		if s.Zone == zone && s.Prefix == prefix {
			return s, true
		}
	}
	return sdn.ManagedSubnet{}, false
}

// NotEmpty returns the error for a subnet that cannot be deleted because it has addresses.
func NotEmpty(subnet netip.Prefix) error {
	return fmt.Errorf("cannot delete subnet '%s', not empty", subnet)
}

// RemoveSubnet stops managing an empty subnet. In an external IPAM, the subnet is deleted only
// if it was created from here and has no addresses of others.
func (r Registry) RemoveSubnet(ctx context.Context, z Zone, s sdn.ManagedSubnet) error {
	checkEmpty := func(stored *sdn.Addresses) error {
		if slices.ContainsFunc(stored.All(), func(a sdn.Address) bool { return a.Zone == s.Zone && a.Subnet == s.Prefix }) {
			return NotEmpty(s.Prefix)
		}
		return nil
	}
	return r.withZone(ctx, z, s.Registered.Created, func(ctx context.Context, stored *sdn.Addresses) error {
		err := checkEmpty(stored)
		if _, isKnown := z.IPAMs[s.Registered.IPAM]; err == nil && isKnown && s.Registered.Created {
			err = r.withBackend(z, s.Registered.IPAM, func(b Backend) error {
				if records, err := b.List(ctx, s.Prefix); err != nil || len(records) > 0 {
					return err
				}
				return b.RemoveSubnet(ctx, s.Prefix)
			})
		}
		if err != nil {
			return err
		}
		return r.edit(ctx, func(stored *sdn.Addresses) error {
			err := checkEmpty(stored)
			stored.DeleteSubnet(s.Zone, s.Prefix)
			return err
		})
	})
}

// Add stores an address in the network that contains it. A zone without an IPAM stores nothing.
func (r Registry) Add(ctx context.Context, z Zone, a sdn.Address) error {
	n, isManaged := z.NetworkOf(a.IP)
	if !isManaged {
		return nil
	}
	if z.externalIPAM(n) != "" {
		if err := r.AddSubnet(ctx, z, n); err != nil {
			return err
		}
	}
	err := r.Replace(ctx, z, Replacement{New: z.Place(n, a)})
	if errors.Is(err, errOutdated) {
		return &TakenError{a.IP}
	}
	return err
}

// Replace adds, changes or releases an address. One that a running guest loses stays its former address.
func (r Registry) Replace(ctx context.Context, z Zone, c Replacement) error {
	return r.withZone(ctx, z, c.Old.Registered != sdn.Registration{}, func(ctx context.Context, stored *sdn.Addresses) error {
		all, err := r.withFormer(z, stored, c)
		if err != nil {
			return err
		}
		return r.commit(ctx, z, stored, all)
	})
}

// commit carries out all replacements on the servers and in the file. After a failure, it takes
// the new addresses off the servers again. A DNS name that is taken fails only a change that has no other effect.
func (r Registry) commit(ctx context.Context, z Zone, stored *sdn.Addresses, all []Replacement) error {
	known := stored.All()
	if err := store(stored, all); err != nil {
		return err
	}
	var err error
	for i := 0; i < len(all) && err == nil; i++ {
		err = r.register(ctx, z, known, &all[i])
		known = append(known, all[i].New)
	}
	if err == nil && len(all) == 1 && all[0].New == all[0].Old {
		return all[0].conflict
	}
	if err == nil {
		err = r.edit(ctx, func(stored *sdn.Addresses) error { return store(stored, all) })
	}
	if err != nil {
		r.withdraw(ctx, z, all)
	}
	return err
}

// withdraw takes addresses that were not stored off the servers, as far as it can. A record that
// stays in an IPAM is found by its MAC address and used again.
func (r Registry) withdraw(ctx context.Context, z Zone, all []Replacement) {
	for _, c := range all {
		if c.isCreated {
			_ = r.unregisterAddress(ctx, z, c.New)
		}
		_ = r.removeNames(ctx, z, c.New, c.addedNames)
	}
}

// isSame compares two addresses without what the servers had of them, which a plan does not know.
func isSame(a, b sdn.Address) bool {
	a.Registered.Foreign = b.Registered.Foreign
	return a == b
}

// store changes the addresses in memory. An address exists once in a zone, whatever its subnet.
func store(stored *sdn.Addresses, all []Replacement) error {
	for _, c := range all {
		if now, _ := stored.Find(c.Old.Zone, c.Old.Subnet, c.Old.IP); now != c.Old {
			return errOutdated
		}
		if stored.Delete(c.Old); !c.New.IP.IsValid() {
			continue
		}
		for _, s := range stored.Subnets() {
			if other, taken := stored.Find(c.New.Zone, s.Prefix, c.New.IP); taken && isSame(other, c.New) {
				return errOutdated
			} else if taken {
				return &TakenError{c.New.IP}
			}
		}
		stored.Put(c.New)
	}
	return nil
}
