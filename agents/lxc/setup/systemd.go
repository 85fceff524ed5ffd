package setup

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// runsSystemd reports whether systemd is the init of the root.
func (c *Container) runsSystemd() bool {
	return strings.HasSuffix(c.root.Link("/sbin/init"), "/systemd")
}

// units is the directory of the distribution's own units.
func (c *Container) units() string {
	if c.root.IsProgram("/lib/systemd/systemd") {
		return "/lib/systemd/system"
	}
	return "/usr/lib/systemd/system"
}

// ttyPrefix is what precedes the names of terminals below /dev.
func (c *Container) ttyPrefix() string {
	if c.family.ttyDir && c.Privileged {
		return "lxc/"
	}
	return ""
}

// mostTTYs is how many terminals are looked after.
const mostTTYs = 6

var terminal = lazyregexp.New(`pts/%I|lxc/tty%I`)

// gettys has systemd offer a login on as many terminals as the container has.
func (c *Container) gettys() error {
	instance, unit := "container-getty@", c.units()+"/container-getty@.service"
	if !c.root.IsFile(unit) { // before systemd 209
		if instance, unit = "getty@tty", c.units()+"/getty@.service"; !c.root.IsFile(unit) {
			return nil
		}
	}
	err := c.revise(unit, func(text string) string { return terminal.ReplaceAllLiteralString(text, c.ttyPrefix()+"tty%I") })
	const wanted = "/etc/systemd/system/getty.target.wants/"
	for n := 1; n <= mostTTYs; n++ {
		i := strconv.Itoa(n)
		this := instance + i + ".service"
		for _, other := range []string{"getty@tty" + i + ".service", "container-getty@" + i + ".service"} {
			if other != this || n > c.TTYs { // two of them would fight over a terminal
				err = errors.Join(err, c.remove(wanted+other))
			}
		}
		if n <= c.TTYs {
			err = errors.Join(err, c.link(unit, wanted+this))
		}
	}
	return errors.Join(err, c.remove("/etc/systemd/system/getty.target")) // it may be masked
}

// Units that make no sense in a container.
var pointless = []string{"sys-kernel-config.mount", "sys-kernel-debug.mount"}

// homedWizard holds up the first boot with a question on a console that nobody sees.
const homedWizard = "systemd-homed-firstboot.service"

// preset says which units are on after the first boot, beside the usual ones.
// systemd only looks at it while there is no machine-id.
func (c *Container) preset(more map[string]bool) error {
	on := map[string]bool{"container-getty@.service": true, "getty@.service": false}
	for _, unit := range pointless {
		on[unit] = false
	}
	if c.root.IsFile(c.units() + "/" + homedWizard) {
		on[homedWizard] = false
	}
	maps.Copy(on, more)
	text := "# Added by PVE at create-time for first-boot configuration.\n"
	for _, unit := range slices.Sorted(maps.Keys(on)) {
		verb := "disable "
		if on[unit] {
			verb = "enable "
		}
		text += verb + unit + "\n"
	}
	return c.put("/etc/systemd/system-preset/00-pve.preset", text)
}

// mask keeps units off that no preset can turn off.
func (c *Container) mask(more ...string) (err error) {
	for _, unit := range slices.Concat(pointless, more) {
		if name := "/etc/systemd/system/" + unit; !c.root.IsFile(name) {
			err = errors.Join(err, c.link("/dev/null", name))
		}
	}
	return err
}

// enableNetworkd turns networkd on where presets do not.
func (c *Container) enableNetworkd() error {
	return errors.Join(
		c.link(c.units()+"/systemd-networkd.service", "/etc/systemd/system/multi-user.target.wants/systemd-networkd.service"),
		c.link(c.units()+"/systemd-networkd.socket", "/etc/systemd/system/sockets.target.wants/systemd-networkd.socket"))
}

var sharedLibrary = lazyregexp.New(`^libsystemd-shared-(\d+)`)

// Systemd returns the version of the systemd that is the root's init, or 0.
func (c *Container) Systemd() int {
	if !c.runsSystemd() {
		return 0
	}
	dirs := []string{"/usr/lib/systemd", "/lib/systemd"}
	for _, lib := range []string{"/usr/lib", "/usr/lib64", "/lib"} {
		names, _ := c.root.Names(lib) // one that is not there has none
		for _, name := range names {
			dirs = append(dirs, path.Join(lib, name, "systemd"))
		}
	}
	for _, dir := range dirs {
		names, _ := c.root.Names(dir)
		for _, name := range names {
			if m := sharedLibrary.FindStringSubmatch(name); m != nil {
				version, _ := strconv.Atoi(m[1])
				return version
			}
		}
	}
	return 0
}
