package reach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/view"
)

// OtherMembers maps the addresses and host names of the cluster's other members, on all links, to the
// members' names. The witness is one of them.
type OtherMembers map[string]string

// ReadOtherMembers fails while the tree is not mounted.
func ReadOtherMembers(v *view.View, self string) (OtherMembers, error) {
	running, e1 := v.Members()
	text, e2 := v.Text(corosync.File)
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	others := OtherMembers{}
	if text == "" {
		return others, nil
	}
	root, err := corosync.Parse(text)
	if err != nil {
		return nil, err
	}
	cluster, err := corosync.Define(root)
	if err != nil {
		return nil, err
	}
	_, isListed := cluster.Node(self)
	for _, n := range cluster.Nodes {
		if n.Name == self || !isListed && n.Formerly == self {
			continue
		}
		for _, host := range n.Addresses {
			others[host] = n.Name
		}
		if _, err := netip.ParseAddr(n.Address()); err != nil && running.Nodes[n.Name].IP != "" { // pmxcfs has resolved the name
			others[running.Nodes[n.Name].IP] = n.Name
		}
	}
	return others, nil
}

// resolveTimeout is short, because no DNS server can be reached at boot.
const resolveTimeout = 2 * time.Second

// MemberAddresses has the name of the member to which each address belongs.
type MemberAddresses map[netip.Addr]string

// Resolve looks up the host names. One that does not resolve has no address.
func (m OtherMembers) Resolve(ctx context.Context) MemberAddresses {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	var lock sync.Mutex
	all := MemberAddresses{}
	for host, member := range m {
		lookups.Go(func() {
			found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			lock.Lock()
			defer lock.Unlock()
			for _, a := range found {
				if a = a.Unmap(); a.IsGlobalUnicast() {
					all[a] = member
				}
			}
		})
	}
	lookups.Wait()
	return all
}

// Refusal returns why the node must not give an address to one of its links, or "".
func (m MemberAddresses) Refusal(link string, address netip.Addr) string {
	if m[address] == "" {
		return ""
	}
	return fmt.Sprintf("%s: %s is the address of the cluster member %s in %s", link, address, m[address], corosync.File)
}
