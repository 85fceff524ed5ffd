package readiness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// checkHost reports the hookscript, snippets, bridges and devices that the node lacks.
func (c *Checker) checkHost(ctx context.Context, config *guest.Config, f *Findings) {
	if script := config.Main.Get("hookscript"); script != "" {
		err := c.find(ctx, script, false)
		if err == nil { // the storage answers
			err = job.CheckHook(c.Catalog, script)
		}
		if err != nil {
			f.missing("hookscript", err)
		}
	}
	if config.Kind == layout.QEMU {
		snippets, _ := config.Main.Values(config.Kind, "cicustom") // what cannot be read is reported as a bad line
		delete(snippets, schema.Unread)
		for _, kind := range slices.Sorted(maps.Keys(snippets)) {
			if err := c.find(ctx, snippets[kind], false); err != nil {
				missingUnlessHooked(config, "cicustom", err, f)
			}
		}
	}
	for _, n := range guest.Nets(config.Kind, config.Main) {
		if bridge := n.Options["bridge"]; bridge != "" && !hasInterface(bridge) {
			missingUnlessHooked(config, n.Key, fmt.Errorf("bridge '%s' does not exist on node %s", bridge, c.Catalog.Node), f)
		}
	}
	for _, key := range config.Main.Series("dev") {
		if o, err := config.Main.Values(config.Kind, key); err == nil {
			if _, err := os.Stat(o["path"]); err != nil {
				missingUnlessHooked(config, key, err, f)
			}
		}
	}
	if c.Devices != nil {
		problems := c.Devices(config.Main)
		for _, key := range slices.Sorted(maps.Keys(problems)) {
			missingUnlessHooked(config, key, problems[key], f)
		}
	}
}

// missingUnlessHooked notes something that a start would not find, unless a hookscript creates it.
func missingUnlessHooked(c *guest.Config, key string, err error, f *Findings) {
	if !c.Main.Has("hookscript") {
		f.missing(key, err)
		return
	}
	f.warn("%s: %s; the start fails unless the hookscript provides it", key, err)
}

// hasInterface asks for one network interface, where package net would list them all.
func hasInterface(name string) bool {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return false
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true // nothing is known against it
	}
	defer unix.Close(socket)
	return !errors.Is(unix.IoctlIfreq(socket, unix.SIOCGIFINDEX, request), unix.ENODEV)
}
