package owned

import (
	"slices"

	"etcpve/cfs/format/sdn"
)

// lookBack is how many versions of the file are compared with a save.
const lookBack = 200

// keepAddresses ignores an earlier version of the assigned addresses, unless it repairs a damaged file.
func (t Tree) keepAddresses(current, saved string) (string, []Kept) {
	if _, damage := sdn.ParseAddresses(current); damage != nil || t.History == nil {
		return saved, nil
	}
	if !slices.ContainsFunc(t.History(sdn.AddressesFile, lookBack), func(version []byte) bool { return string(version) == saved }) {
		return saved, nil
	}
	return current, []Kept{{Text: "the last save was an older copy, and was ignored so that guests keep their addresses; 'pvesh set /cluster/sdn/vnets/VNET/ips' changes an address"}}
}
