package wiring

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout/pvefs"
)

func TestEveryTaskTypeHasARowAndAHandler(t *testing.T) {
	a, err := newTasks(env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	o := a.(*task.Agent).Options
	for _, name := range slices.Concat(tasks.Names(), slices.Collect(maps.Keys(o.Handlers)), slices.Collect(maps.Keys(o.Repairs))) {
		row, ok := tasks.Find(name)
		if !ok || o.Handlers[name] == nil {
			t.Errorf("%s: row in cfs/format/tasks: %t, handler: %t; want both", name, ok, o.Handlers[name] != nil)
		}
		for other := range strings.FieldsSeq(row.UndoneBy) {
			if _, ok := tasks.Find(other); !ok {
				t.Errorf("%s is undone by %s, which is no type", name, other)
			}
		}
	}
}

// forwardingMethods returns the methods that pass their parameters on to a task. Each has its task
// type, followed by the parameters that the method keeps to itself.
func forwardingMethods() map[string]string {
	all := map[string]string{
		"POST /nodes/{node}/qemu": "qmrestore", "POST /nodes/{node}/lxc": "vzcreate", "POST /nodes/{node}/vzdump": "vzdump",
		"POST /nodes/{node}/vzdump/verify": "vzverify", "POST /access/domains/{realm}/sync": "auth-realm-sync realm",
		"POST /cluster/config": "clustercreate", "POST /cluster/config/join": "clusterjoin password fingerprint",
		"POST /nodes/{node}/apt/update": "aptupdate", "POST /nodes/{node}/aplinfo": "aplinfo storage",
		"PUT /nodes/{node}/disks/wipedisk": "wipedisk", "POST /nodes/{node}/disks/initgpt": "diskinit",
		"POST /nodes/{node}/storage/{storage}/oci-registry-pull": "ocipull storage",
		"POST /nodes/{node}/storage/{storage}/download-url":      "download storage content filename",
		"DELETE /nodes/{node}/storage/{storage}/prunebackups":    "prunebackups type",
		"POST /etcpve/nodes/{node}/storage/{storage}/pull":       "syncjob",
		"POST /etcpve/nodes/{node}/storage/{storage}/collect":    "garbage_collection",
		"POST /etcpve/nodes/{node}/storage/{storage}/check":      "verify",
	}
	for path, name := range map[string]string{"lvm": "lvm", "lvmthin": "lvmthin", "zfs": "zfs", "directory": "dir"} {
		all["POST /nodes/{node}/disks/"+path], all["DELETE /nodes/{node}/disks/"+path+"/{name}"] = name+"create", name+"remove"
	}
	for verb, name := range map[string]string{"start": "startall", "shutdown": "stopall", "suspend": "suspendall", "migrate": "migrateall"} {
		all["POST /nodes/{node}/"+name], all["POST /cluster/bulk-action/guest/"+verb] = name, "bulk"+name
	}
	const vm, ct = " /nodes/{node}/qemu/{vmid}", " /nodes/{node}/lxc/{vmid}"
	for at, prefix := range map[string]string{vm: "qm", ct: "vz"} {
		for _, verb := range []string{"start", "stop", "shutdown", "reboot", "suspend", "resume"} {
			all["POST"+at+"/status/"+verb] = prefix + verb
		}
		for _, verb := range []string{"clone", "template", "snapshot"} {
			all["POST"+at+"/"+verb] = prefix + verb
		}
		migrate := strings.Replace(prefix+"migrate", "qmm", "qm", 1)
		maps.Copy(all, map[string]string{
			"DELETE" + at: prefix + "destroy", "PUT" + at + "/config": prefix + "config", "PUT" + at + "/resize": "resize",
			"DELETE" + at + "/snapshot/{snapname}": prefix + "delsnapshot", "POST" + at + "/snapshot/{snapname}/rollback": prefix + "rollback",
			"POST" + at + "/migrate": migrate, "POST" + at + "/remote_migrate": migrate + " target-endpoint", "POST" + at + "/mtunnel": prefix + "tunnel",
		})
	}
	maps.Copy(all, map[string]string{
		"POST" + vm + "/status/reset": "qmreset", "POST" + vm + "/config": "qmconfig background_delay", "PUT" + vm + "/cloudinit": "qmcloudinit",
		"PUT" + vm + "/unlink": "qmconfig idlist", "POST" + vm + "/move_disk": "qmmove", "POST" + ct + "/move_volume": "move_volume",
		"POST /etcpve/nodes/{node}/lxc/{vmid}/fsck": "vzfsck",
	})
	return all
}

func TestTaskTypesTakeEveryParameterOfTheirMethods(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	methods := p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler))
	for at, text := range forwardingMethods() {
		m, words := method.Find(methods, at), strings.Fields(text)
		if m == nil {
			t.Fatalf("no method %s", at)
		}
		r := task.Request{Type: words[0], Params: map[string]string{}}
		if row, _ := tasks.Find(r.Type); row.ID != nil {
			r.ID = sampleOf("id", row.ID)
		}
		for name, rule := range m.Keys.Without(append(words[1:], "node", "vmid", "job-id", "stop")...) {
			if rule.Type == "array" {
				rule = rule.Items
			}
			if value := sampleOf(name, rule); rule.Check(value) == nil {
				r.Params[name] = value
			} else {
				r.Params[name] = "" // the key is checked anyway
			}
		}
		if problems := tasks.Check(r.String(), false); problems != nil {
			t.Errorf("%s: its task is refused: %v", at, problems)
		}
	}
}
