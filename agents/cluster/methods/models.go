package methods

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// models are CPU models of the cluster's own.
func (d domain) models() []method.Method {
	k := collection.Collection{Tree: d.Tree, File: "virtual-guest/cpu-models.conf", Of: definitions.CPUModels, Kind: "cpu-model", ID: "cputype", Noun: "CPU model"}
	const at = " /cluster/qemu/custom-cpu-models"
	built := guest.Keys(layout.QEMU)["cpu"].Format.Keys["reported-model"]
	keys := func(update bool) schema.Keys {
		keys, based := k.Keys(update), *built
		keys["reported-model"] = based.Help("The QEMU CPU model on which the custom model is based.")
		if !update {
			based.Optional = false
		}
		return keys
	}
	add, set := keys(false), keys(true)
	add["cputype"], set["cputype"] = name().Long(40), name().Long(40)
	delete(add, "digest")
	set["delete"] = schema.KeysToDelete()
	one := schema.Keys{"cputype": schema.Text().Must().Help("Name of the custom CPU model.")}
	var see []method.Need
	for _, privilege := range []string{"Mapping.Audit", "Mapping.Use", "Mapping.Modify"} {
		see = append(see, method.Need{Path: "/mapping/cpu/{cputype}", Privileges: []string{privilege}})
	}
	modify := method.On("/mapping/cpu/{cputype}", "Mapping.Modify")
	return []method.Method{
		{At: "GET /cluster/qemu", Text: "List the API paths for cluster-wide QEMU settings.", Below: "name"},
		{At: "GET /cluster/qemu/cpu-flags", Text: "List the CPU flags that can be set on a VM's CPU model.", Do: flags, Needs: []method.Need{{Or: []method.Need{
			{Path: "/nodes", Privileges: []string{"Sys.Audit"}}, {Path: "/mapping/cpu", Privileges: []string{"Mapping.Audit", "Mapping.Use", "Mapping.Modify"}, Any: true}}}}, Keys: schema.Keys{
			"accel": schema.Choice("kvm", "tcg").Else("kvm").Help("Accepted for compatibility; has no effect."),
			"arch":  schema.Choice("x86_64", "aarch64").Help("List only the flags of this CPU architecture."),
		}},
		{At: "GET" + at, Text: "List the cluster's custom CPU models.", Below: "cputype", Columns: "cputype reported-model flags", Do: k.List(func(c *method.Call, id string) bool {
			return c.Can("/nodes", "Sys.Audit") || c.Can("/mapping/cpu/"+id, "Mapping.Audit", "Mapping.Use", "Mapping.Modify")
		})},
		{At: "POST" + at, Text: "Create a custom CPU model.", Do: method.Silent(k.Add), Needs: method.On("/mapping/cpu", "Mapping.Modify"), Keys: add},
		{At: "GET" + at + "/{cputype}", Text: "Show a custom CPU model.", Do: k.Show, Needs: []method.Need{{Or: see}}, Keys: one},
		{At: "PUT" + at + "/{cputype}", Text: "Change a custom CPU model.", Do: method.Silent(k.Set), Needs: modify, Keys: set},
		{At: "DELETE" + at + "/{cputype}", Text: "Delete a custom CPU model.", Do: method.Silent(k.Remove), Needs: modify, Keys: one},
	}
}

// common are the flags of x86 that people choose themselves, and what they are for.
var common = map[string]string{
	"aes": "Enables the AES instructions, which speed up encryption.", "amd-no-ssb": "Tells the guest that the CPU is not vulnerable to Speculative Store Bypass.", "amd-ssbd": "Improves the mitigation of Speculative Store Bypass on AMD.",
	"hv-evmcs": "Enlightened VMCS, for nested guests of Windows.", "hv-tlbflush": "Speeds up TLB flushes in Windows guests.", "ibpb": "Lets the guest mitigate Spectre on AMD CPUs.",
	"md-clear": "Needed by guests to mitigate MDS.", "nested-virt": "Enables nested virtualization, so that the guest can run its own VMs.", "pcid": "Reduces the performance cost of the Meltdown mitigation on Intel CPUs.", "pdpe1gb": "Lets the guest use 1 GiB memory pages.",
	"spec-ctrl": "Lets the guest mitigate Spectre on Intel CPUs.", "ssbd": "Mitigates Speculative Store Bypass on Intel.", "virt-ssbd": "Mitigates Speculative Store Bypass on AMD.",
}

func flags(_ context.Context, c *method.Call) (any, error) {
	all := []method.Record{}
	for name, text := range common {
		if cmp.Or(c.Values["arch"], "x86_64") == "x86_64" {
			all = append(all, method.Record{"name": name, "description": text})
		}
	}
	slices.SortFunc(all, func(a, b method.Record) int { return strings.Compare(a["name"].(string), b["name"].(string)) })
	return all, nil
}
