package main

// The keys of the SDN files are read by their model and by the plugins.
var _ = func() bool {
	partners["agents/network"] += " cfs/format/sdn plugins/ipam plugins/dns"
	readersOfFiles["datacenter.cfg"] += " cfs/format/sdn"
	return true
}()
