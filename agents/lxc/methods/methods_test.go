package methods

import (
	"testing"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method/methodtest"
)

func TestGoldenMethods(t *testing.T) {
	methodtest.Check(t, Table(guests.Domain{}, "", ""), map[string]string{
		"DELETE /etcpve/nodes/{node}/lxc/{vmid}":        "the browser cannot delete a file",
		"GET /etcpve/nodes/{node}/lxc/{vmid}/placement": "migration, HA and drains share one check",
		"POST /etcpve/nodes/{node}/lxc/{vmid}/renumber": "a guest can change its VMID",
		"GET /etcpve/nodes/{node}/lxc/{vmid}/preview":   "a dialog knows what the task will do",
		"POST" + extension + "/rescan":                  "the web interface does what pct does",
		"POST" + extension + "/fsck":                    "likewise",
		"GET" + extension + "/log":                      "likewise",
		"DELETE" + one + ": trash":                      "the web interface removes guests to the trash",
		"GET /etcpve/nodes/{node}/lxc/{vmid}/attach":    "pct exec works from any node",
		"POST" + one + "/exec":                          "what the guest agent does for a VM",
		"GET" + one + "/exec-status":                    "likewise",
		"GET" + one + "/file-read":                      "likewise",
		"POST" + one + "/file-write":                    "likewise",
		"PUT" + one + "/config: agent":                  "a key of our own",
		"PUT" + one + "/config: restart":                "a key of our own",
		"PUT" + one + "/config: sshkeys":                "a key of our own",
		"PUT" + one + "/config: use":                    "a key of our own",
		"PUT" + one + "/config: after":                  "likewise",
		"PUT" + one + "/config: image":                  "likewise",
		"POST" + one + "/update":                        "Proxmox VE cannot update an image",
		"PUT" + one + "/config: ready":                  "likewise",
		"PUT" + one + "/resize: needs":                  "any of one privilege is that privilege",
	})
}
