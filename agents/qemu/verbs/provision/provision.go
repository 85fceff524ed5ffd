// Package provision creates, reconfigures and destroys VMs. It generates a new VM's UUIDs and MAC
// addresses, keeps the VM locked while it is incomplete, and undoes a failed creation.
package provision

import (
	"slices"
	"strconv"
	"time"

	"etcpve/agents/guest/identity"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Work is one task.
type Work struct {
	verbs.Work
	VM     node.Node
	Copies blockjob.Jobs
}

// Of returns the work of a task.
func Of(j job.Job) Work {
	w := Work{verbs.Work{Job: j}, node.Of(j), blockjob.Of(j)}
	w.Cloner = w
	w.Shape = w
	return w
}

// settings are the parameters that are keys of a configuration.
func (j Work) settings() (keys []string) {
	table := guest.Keys(layout.QEMU)
	for key, value := range j.Params {
		if table[key] != nil && value != "" {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// complete sets what every new VM has. Release is that of the QEMU its hardware is
// for, "" if that is not known.
func complete(c *guest.Config, release string) {
	if !c.Main.Has("smbios1") {
		c.Main.Set("smbios1", "uuid="+identity.UUID())
	}
	if !c.Main.Has("vmgenid") && c.Main.Get("arch") != "aarch64" {
		c.Main.Set("vmgenid", identity.UUID())
	}
	if !c.Main.Has("meta") {
		meta := schema.Values{"ctime": strconv.FormatInt(time.Now().Unix(), 10)}
		if release != "" {
			meta["creation-qemu"] = release
		}
		c.Main.Set("meta", guest.Keys(layout.QEMU)["meta"].Format.Keys.Print(meta))
	}
}
