package reach

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"etcpve/agents/kit/wait"
)

// AddressesInUse returns the node's addresses by which it reaches its cluster, its clients and its
// default gateways. It sends no packets.
func AddressesInUse(o Options) (all []netip.Addr, err error) {
	paths, err := o.clientPaths()
	if err != nil {
		return nil, err
	}
	if m, known := o.members(); known && m.Cluster {
		if own, err := netip.ParseAddr(m.Nodes[m.Self].IP); err == nil {
			all = append(all, own)
		}
	}
	for _, version := range []int{4, 6} {
		hops, _ := defaultGateways(version) // IPv6 may be disabled
		for _, h := range hops {
			paths = append(paths, Path{To: h.address})
		}
	}
	for _, p := range paths {
		if _, from, err := route(p.From, p.To); err == nil && from.IsGlobalUnicast() && !slices.Contains(all, from) {
			all = append(all, from)
		}
	}
	return all, nil
}

// recheckTime is how long links get to carry traffic again after a rollback.
const recheckTime = 5 * time.Second

// Recheck returns from whom the node is still cut off after a rollback, or nil. It does not wait for
// quorum, which returns by itself once the other nodes can be reached, and does not read the cluster
// file system, which may hang.
func Recheck(ctx context.Context, o Options, before Baseline) error {
	before.Quorate = false
	v := Verifier{Options: o, Baseline: before}
	defer v.Close()
	for end := time.Now().Add(recheckTime); ; {
		err := v.Check(ctx)
		if err == nil || time.Now().After(end) || wait.Sleep(ctx, probeInterval) != nil {
			return err
		}
	}
}
