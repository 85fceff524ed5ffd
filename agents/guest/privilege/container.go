package privilege

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// containerNeeds are the settings of a container by the privilege that they need. Others, such
// as devices and the hookscript, are for root alone.
var containerNeeds = map[string][]string{
	"VM.Config.CPU":     strings.Fields("cores cpulimit cpuunits"),
	"VM.Config.Memory":  strings.Fields("memory swap"),
	"VM.Config.Network": strings.Fields("hostname nameserver net searchdomain"),
	"VM.Config.Options": strings.Fields("arch cmode console debug description entrypoint env onboot ostype protection restart tags template timezone tty"),
}

// imageKeys are the raw keys that describe the program of an OCI image.
var imageKeys = strings.Fields("lxc.environment.runtime lxc.init.cwd lxc.init.gid lxc.init.groups lxc.init.uid lxc.signal.halt")

// containerSetting judges a key of a container, whatever its value.
func (j Judge) containerSetting(key string) error {
	if key == "features" || key == "unprivileged" {
		return nil // see isolation
	}
	name := key
	if series, _, numbered := guest.Series(key); numbered {
		name = series
	}
	for privilege, names := range containerNeeds {
		if slices.Contains(names, name) {
			return j.Has(false, privilege)
		}
	}
	return j.rootOnly(key)
}

// raw judges a raw key of liblxc.
func (j Judge) raw(key string) error {
	if slices.Contains(imageKeys, key) {
		return j.Has(false, "VM.Config.Options")
	}
	return j.rootOnly(key)
}

// mountPoint leaves bind mounts, devices and id maps to root: they expose files and users of the node.
func (j Judge) mountPoint(v guest.Volume) error {
	if !j.Root() && (filepath.IsAbs(v.Volume) || v.Options["idmap"] != "") {
		return method.Forbid(fmt.Errorf("%s: only root can set paths of the node and id maps", v.Key))
	}
	return nil
}

// isolation judges the settings that separate a container from its node. The old section is nil
// for a new container.
func (j Judge) isolation(old *guest.Section, wanted map[string]string, removed []string) error {
	if j.Kind != layout.LXC || j.Root() {
		return nil
	}
	changes := func(key string) bool {
		_, set := wanted[key]
		return set || slices.Contains(removed, key)
	}
	unprivileged, before := schema.IsTrue(wanted["unprivileged"], false), ""
	switch {
	case old != nil:
		if changes("unprivileged") && wanted["unprivileged"] != old.Get("unprivileged") {
			return j.rootOnly("unprivileged")
		}
		unprivileged, before = old.Bool(layout.LXC, "unprivileged"), old.Get("features")
	case !unprivileged:
		if err := j.use("/", "Sys.Modify"); err != nil {
			return err
		}
	}
	for _, key := range []string{"features", "env"} { // before liblxc 7, mount hooks see the environment too
		if changes(key) && !unprivileged {
			return method.Forbid(fmt.Errorf("only root can change '%s' of a privileged container", key))
		}
	}
	if changes("features") && !maps.Equal(j.beyondNesting(before), j.beyondNesting(wanted["features"])) {
		return method.Forbid(errors.New("changing feature flags (except nesting) is only allowed for root@pam"))
	}
	if changes("features") && old != nil {
		return j.Has(false, "VM.Allocate")
	}
	return nil
}

// beyondNesting returns the features that are switched on, without nesting.
func (j Judge) beyondNesting(features string) schema.Values {
	on, err := j.options("features", features)
	if err != nil {
		return schema.Values{"": features}
	}
	maps.DeleteFunc(on, func(name, value string) bool {
		return name == "nesting" || name != "mount" && !schema.IsTrue(value, false)
	})
	return on
}
