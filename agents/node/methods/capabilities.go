package methods

import (
	"context"
	"os"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// capabilities are the methods about what VMs of a node can be.
func (d domain) capabilities() []method.Method {
	const at = "GET /nodes/{node}/capabilities"
	arch := schema.Keys{"arch": schema.Choice("x86_64", "aarch64").Help("CPU architecture of the guest; by default, that of the node.")}
	return []method.Method{
		{At: at, Text: "List the API paths for the node's capabilities.", OnNode: true, Below: "name"},
		{At: at + "/qemu", Text: "List the API paths for the node's QEMU capabilities.", OnNode: true, Below: "name"},
		{At: at + "/qemu/cpu", Text: "List the CPU models that VMs can use.", OnNode: true, Below: "name", Columns: "name vendor custom", Do: d.cpus, Keys: arch},
		{At: at + "/qemu/cpu-flags", Text: "List the CPU flags that can be set on a VM's CPU model.", Do: func(ctx context.Context, c *method.Call) (any, error) {
			delete(c.Values, "node")
			return d.Use(ctx, "GET", "/cluster/qemu/cpu-flags", &method.Call{Caller: c.Caller, Rights: method.All{}, Values: c.Values})
		}, Keys: arch.With(schema.Keys{"accel": schema.Choice("kvm", "tcg").Else("kvm").Help("Accepted for compatibility; has no effect.")})},
		{At: at + "/qemu/machines", Text: "List the QEMU machine types that VMs can use.", OnNode: true, Columns: "id type version", Do: d.machineTypes, Keys: arch},
		{At: at + "/qemu/migration", Text: "Show which live migration features the node supports.", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Audit"), Do: func(context.Context, *method.Call) (any, error) {
			return method.Record{"has-dbus-vmstate": true}, nil // one of the few truths that Proxmox VE does not write as 1
		}},
	}
}

// cpus are the models of QEMU and those of the cluster that the caller may use.
func (d domain) cpus(_ context.Context, c *method.Call) (any, error) {
	all := []method.Record{}
	arm := c.Values["arch"] == "aarch64"
	for _, name := range guest.Keys(layout.QEMU)["cpu"].Format.Keys["reported-model"].Enum {
		if isARM := strings.HasPrefix(name, "cortex") || strings.HasPrefix(name, "neoverse") || name == "a64fx"; isARM != arm && name != "host" && name != "max" {
			continue
		}
		vendor := "GenuineIntel"
		switch {
		case arm:
			vendor = "ARM"
		case name == "athlon" || name == "phenom" || strings.HasPrefix(name, "EPYC") || strings.HasPrefix(name, "Opteron"):
			vendor = "AuthenticAMD"
		case name == "host" || name == "max" || strings.HasPrefix(name, "kvm") || strings.HasPrefix(name, "qemu"):
			vendor = "default"
		}
		all = append(all, method.Record{"name": name, "custom": 0, "vendor": vendor})
	}
	for _, level := range []string{"x86-64-v2", "x86-64-v2-AES", "x86-64-v3", "x86-64-v4"} { // which QEMU does not have as models
		if !arm {
			all = append(all, method.Record{"name": level, "custom": 0, "vendor": "default"})
		}
	}
	const file = "virtual-guest/cpu-models.conf"
	text, err := d.Tree.ReadFile(file)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	for _, s := range section.Parse(definitions.CPUModels, file, string(text), true).Sections {
		if c.Can("/nodes", "Sys.Audit") || c.Can("/mapping/cpu/"+s.ID, "Mapping.Audit", "Mapping.Use", "Mapping.Modify") {
			all = append(all, method.Record{"name": "custom-" + s.ID, "custom": 1, "vendor": "default"})
		}
	}
	return all, nil
}

// machine is a type that QEMU lists, with its version.
var machine = lazyregexp.New(`(?m)^((?:pc-)?(i440fx|q35|virt)-(\d+\.\d+)) `)

func (d domain) machineTypes(ctx context.Context, c *method.Call) (any, error) {
	program := "qemu-system-x86_64"
	if c.Values["arch"] == "aarch64" {
		program = "qemu-system-aarch64"
	}
	out, err := d.Run.Run(ctx, host.Command{Argv: []string{program, "-machine", "help"}})
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, m := range machine.FindAllStringSubmatch(string(out), -1) {
		all = append(all, method.Record{"id": m[1], "type": m[2], "version": m[3]})
	}
	return all, nil
}
