package methods

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/agents/guest/prerequisite"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/view"
)

// consequences names only the zones and guests that the caller may see.
func (d domain) consequences(_ context.Context, c *method.Call) (any, error) {
	text, err := d.Host.Current()
	if err != nil {
		return nil, err
	}
	next, e1 := d.nextText(c.Bool("retry"))
	before, e2 := d.parse(text)
	after, e3 := d.parse(next)
	if err := cmp.Or(e1, e2, e3); err != nil {
		return nil, err
	}
	removed, warnings := []string{c.Values["remove"]}, []string{}
	if !c.Has("remove") {
		removed = slices.DeleteFunc(slices.Collect(maps.Keys(before.Interfaces)), func(name string) bool { return after.Interfaces[name] != nil })
		known := likelyMistakes(before)
		warnings = append(warnings, slices.DeleteFunc(likelyMistakes(after), func(text string) bool { return slices.Contains(known, text) })...)
	}
	zones, vnets, err := d.zonesOn(c, removed)
	if err != nil {
		return nil, err
	}
	guests, err := d.guestsOn(c, slices.Concat(removed, vnets))
	if err != nil {
		return nil, err
	}
	answer := method.Record{"zones": zones, "guests": guests, "warnings": warnings}
	if !c.Bool("retry") {
		return answer, nil
	}
	// With the whole file as its context, each changed line stands below the name of its interface.
	diff, err := udiff.ToUnified(d.current(), d.Host.Path(), text, udiff.Lines(text, next), strings.Count(text, "\n"))
	answer["changes"] = interfaces.HideSecrets(diff, secret.Mask)
	return answer, err
}

// nextText returns what an apply would put into effect, or a retry.
func (d domain) nextText(isRetry bool) (string, error) {
	if isRetry {
		content, err := d.treeText()
		return string(content), err
	}
	text, _, err := d.text()
	return text, err
}

// zonesOn returns the node's applied zones that are built on one of some bridges, and their VNets.
func (d domain) zonesOn(c *method.Call, bridges []string) (zones, vnets []string, err error) {
	text, err := view.Of(d.Host.Tree).Text(sdn.RunningFile)
	if err != nil {
		return nil, nil, err
	}
	applied, err := sdn.ParseRunning(text)
	if err != nil {
		return nil, nil, err
	}
	zones = []string{}
	for _, z := range applied.Zones {
		if !z.IsOn(d.Host.Name) || !slices.Contains(bridges, z.Bridge) {
			continue
		}
		if c.Can(sdn.ZonePath(z.ID), "SDN.Audit") {
			zones = append(zones, z.ID)
		}
		for _, v := range applied.VNetsOf(z.ID) {
			vnets = append(vnets, v.ID)
		}
	}
	return zones, vnets, nil
}

// guestsOn returns the VMIDs of the node's guests that have a network device on one of some bridges.
func (d domain) guestsOn(c *method.Call, bridges []string) ([]uint32, error) {
	tree, vmids := view.Of(d.Host.Tree), []uint32{}
	if len(bridges) == 0 {
		return vmids, nil
	}
	guests, err := tree.Guests()
	isLost := func(item prerequisite.Item) bool {
		return item.Kind == prerequisite.Bridge && slices.Contains(bridges, item.Name)
	}
	for _, g := range guests {
		if g.Node != d.Host.Name || !c.Can(fmt.Sprint("/vms/", g.VMID), "VM.Audit") {
			continue
		}
		config, _, failure := tree.Guest(g)
		if failure == nil && slices.ContainsFunc(prerequisite.Of(g.Kind, config.Main), isLost) { // else it has just moved or gone
			vmids = append(vmids, g.VMID)
		}
	}
	return vmids, err
}

// likelyMistakes are warnings, not refusals: a script may move an address in two steps, and a command may add one.
func likelyMistakes(f *interfaces.File) (warnings []string) {
	holders := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		set := f.Interfaces[name].Set
		if set["gateway"] != "" && set["address"] == "" && set["method"] != "dhcp" {
			warnings = append(warnings, name+" has a gateway, but no address")
		}
		for _, key := range []string{"cidr", "cidr6"} {
			if set[key] == "" {
				continue
			}
			address, _, _ := strings.Cut(set[key], "/")
			inVRF := address + " " + set["vrf"]
			if holders[inVRF] != "" {
				warnings = append(warnings, fmt.Sprintf("%s and %s both have the address %s", holders[inVRF], name, address))
			}
			holders[inVRF] = name
		}
	}
	return warnings
}
