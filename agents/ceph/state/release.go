package state

import (
	"fmt"
	"slices"
	"strconv"

	"etcpve/cfs/format/cephcluster"
)

// releases are the names of Ceph's releases, from version firstRelease on.
var releases = []string{"luminous", "mimic", "nautilus", "octopus", "pacific", "quincy", "reef", "squid", "tentacle", "umbrella"}

const firstRelease = 12

// maxUpgrade is by how many major versions Ceph can be upgraded at once.
const maxUpgrade = 2

// ReleaseName returns the name of a major version, such as reef, or its number if the name is not known.
func ReleaseName(major int) string {
	if i := major - firstRelease; i >= 0 && i < len(releases) {
		return releases[i]
	}
	return strconv.Itoa(major)
}

// OSDRelease returns the major version of require_osd_release, or 0 if its name is not known.
func (c *Cluster) OSDRelease() int {
	if i := slices.Index(releases, c.OSDMap.RequiredRelease); i >= 0 {
		return firstRelease + i
	}
	return 0
}

// MinRelease returns the oldest major version whose daemons may join the cluster.
func (c *Cluster) MinRelease() int { return max(c.MonMap.MinRelease, c.OSDRelease()) }

// CheckUpgrade refuses to restart a type of daemon with a major version that Ceph's upgrade procedure does not allow yet.
func (c *Cluster) CheckUpgrade(kind string, installed int) error {
	monitors, osds := c.MonMap.MinRelease, c.OSDRelease()
	switch {
	case installed > monitors+maxUpgrade:
		return fmt.Errorf("the cluster runs Ceph %d and cannot be upgraded to %d at once; upgrade to %d first", monitors, installed, monitors+maxUpgrade)
	case osds > 0 && installed > osds+maxUpgrade:
		return fmt.Errorf("require_osd_release is %s, which is too old for Ceph %d; finish the last upgrade with 'ceph osd require-osd-release'", c.OSDMap.RequiredRelease, installed)
	case installed > monitors && kind != cephcluster.Mon: // the map follows the last monitor after an election
		return Waitf("not all monitors run Ceph %d yet; upgrade and restart them first", installed)
	}
	return nil
}
