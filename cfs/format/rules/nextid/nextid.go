// Package nextid decides which VMIDs new guests are offered and may have, by the option next-id of
// datacenter.cfg and the list of VMIDs that were used before.
package nextid

import (
	"fmt"
	"strconv"

	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Rules are the option next-id.
type Rules struct {
	Lower, Upper uint32 // the first VMID of the range, and the first above it
	Enforce      bool
	Unique       bool
	Used         Used // empty unless Unique is set
}

// The range without the option.
const (
	defaultLower = 100
	defaultUpper = 1000000
)

// RulesOf returns the rules that datacenter.cfg sets, without Used.
func RulesOf(c datacenter.Config) Rules {
	values := c.Values("next-id")
	bound := func(key string, preset uint32) uint32 {
		if n, err := strconv.ParseUint(values[key], 10, 32); err == nil {
			return uint32(n)
		}
		return preset
	}
	return Rules{Lower: bound("lower", defaultLower), Upper: bound("upper", defaultUpper),
		Enforce: schema.IsTrue(values["enforce"], false), Unique: schema.IsTrue(values["unique"], false)}
}

// Next returns the lowest VMID of the range that is neither taken nor among the used ones.
func (r Rules) Next(isTaken func(vmid uint32) bool) (uint32, error) {
	for vmid := uint64(r.Lower); vmid < uint64(r.Upper); vmid++ {
		if used, isUsed := r.Used.find(uint32(vmid)); isUsed {
			vmid = uint64(used.last)
		} else if !isTaken(uint32(vmid)) {
			return uint32(vmid), nil
		}
	}
	return 0, fmt.Errorf("unable to get any free VMID in range [%d, %d]", r.Lower, r.Upper)
}

// Check refuses the VMID of a new guest if the rules are enforced and do not allow it.
func (r Rules) Check(vmid uint32) error {
	const remedy = "choose another VMID, or change next-id in " + datacenter.File
	switch {
	case !r.Enforce:
	case vmid < r.Lower:
		return fmt.Errorf("guest ID %d is below the lower boundary %d of the next-id range; %s", vmid, r.Lower, remedy)
	case vmid >= r.Upper:
		return fmt.Errorf("guest ID %d is not below the upper boundary %d of the next-id range; %s", vmid, r.Upper, remedy)
	case r.Used.Has(vmid):
		return fmt.Errorf("guest ID %d was used before; choose another VMID, or take it out of %s", vmid, layout.UsedVMIDs)
	}
	return nil
}
