package methods

import (
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/methodtest"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	const asks, manual = "Ceph is asked first", "it takes several manual steps there"
	const documented = "the manual of Proxmox VE has this name"
	methodtest.Check(t, Table(Options{}), map[string]string{
		"POST /nodes/{node}/ceph/stop: force": asks, "POST /nodes/{node}/ceph/restart: force": asks,
		"POST /nodes/{node}/ceph/osd: db_size": documented, "POST /nodes/{node}/ceph/osd: wal_size": documented,
		"POST /etcpve/nodes/{node}/ceph/osd/{osdid}/replace": manual, "PUT /etcpve/ceph/nodes/{name}/maintenance": manual, "DELETE /etcpve/ceph/nodes/{name}": manual,
		"POST /etcpve/ceph/rotate-keys":          manual,
		"POST /etcpve/nodes/{node}/ceph/install": "it runs in a console there, which ends apt when it is closed",
	})
}

func TestAnswersHaveThePublishedShapes(t *testing.T) {
	_, shapes := methodtest.Published(t)
	f := newFixture(t)
	example := strings.NewReplacer("{node}", "n1", "{osdid}", "0", "{name}", "vm", "{flag}", "noout")
	queries := map[string]string{"value": "?config-keys=global:fsid", "cmd-safety": "?service=osd&id=0&action=stop"}
	var differences []string
	for _, m := range Table(f.Options) {
		last := m.At[strings.LastIndex(m.At, "/")+1:]
		if m.Verb() != "GET" || m.Do == nil || last == "crush" || last == "lv-info" || last == "releases" { // these run programs
			continue
		}
		value, _ := f.get(example.Replace(m.Path()) + queries[last])
		differences = append(differences, shapes[m.At].Differences(m.At, method.Data(value))...)
	}
	methodtest.Expect(t, differences, nil)
}
