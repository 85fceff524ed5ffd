package plugins

import (
	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/dns/powerdns"
	"etcpve/plugins/ipam/netbox"
	"etcpve/plugins/ipam/phpipam"
)

// SDN returns the types of external IPAM and of DNS server, by the word in sdn/ipams.cfg and sdn/dns.cfg.
func SDN(tree pvefs.Tree) ipam.Plugins {
	return ipam.Plugins{
		IPAMs: map[string]func(sdn.Server) ipam.Backend{
			"netbox":  func(s sdn.Server) ipam.Backend { return netbox.New(tree, s) },
			"phpipam": func(s sdn.Server) ipam.Backend { return phpipam.New(tree, s) },
		},
		DNS: map[string]func(sdn.Server) ipam.NameServer{
			"powerdns": func(s sdn.Server) ipam.NameServer { return powerdns.New(tree, s) },
		},
	}
}
