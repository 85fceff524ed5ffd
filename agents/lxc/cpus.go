package lxc

import (
	"errors"
	"os"
	"strconv"

	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/settings"
	"etcpve/cfs/format/guest"
)

// online are the CPUs of the node.
func online() []int {
	text, _ := os.ReadFile("/sys/devices/system/cpu/online") // without it, containers get all
	return cgroup.CPUs(string(text))
}

// choose picks the CPUs for a container, those that the fewest others have.
func (a *Agent) choose(s *guest.Section) string {
	cores, err := strconv.Atoi(s.Get("cores"))
	if err != nil {
		return ""
	}
	cpus := online()
	return cgroup.Choose(cores, cpus, a.groups.Taken(a.groups.Versions(), len(cpus)))
}

// balance spreads the containers with "cores" over the CPUs again. They crowd when others stop,
// and when several choose at the same moment.
func (a *Agent) balance() error {
	a.cpusets.Lock()
	defer a.cpusets.Unlock()
	vmids, err := a.records().VMIDs()
	v, cpus := a.groups.Versions(), online()
	sets, fixed := map[uint32][]int{}, map[uint32]bool{}
	for _, vmid := range vmids {
		if set := a.groups.Allowed(v, vmid); len(set) < len(cpus) {
			r, _, err := a.records().Load(vmid)
			sets[vmid], fixed[vmid] = set, err != nil || !r.Begun || r.Config["cores"] == "" || settings.RawCPUs(r.Section())
		}
	}
	for vmid, set := range cgroup.Balance(cpus, sets, fixed) {
		err = errors.Join(err, a.groups.SetCPUs(v, vmid, set))
	}
	return err
}
