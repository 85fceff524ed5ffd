package pct

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
)

func TestPageAndCompletionAreOfTheTable(t *testing.T) { clitest.Generated(t, New(Node{})) }

// TestGoldenCommands compares the whole table with that of Proxmox VE.
func TestGoldenCommands(t *testing.T) {
	clitest.Check(t, New(Node{}), map[string]string{
		"destroy: --trash is no option of Proxmox VE": "which has no trash",

		"renumber": "a guest can change its VMID",
		"log":      "what single programs print",
		"update":   "Proxmox VE cannot update an image",
		"create: --restart is no option of Proxmox VE":                         "a key of our own",
		"create: --delete-first is no option of Proxmox VE":                    "which always deletes first",
		"restore: --delete-first is no option of Proxmox VE":                   "likewise",
		"create: --use is no option of Proxmox VE":                             "likewise",
		"create: --after is no option of Proxmox VE":                           "likewise",
		"create: --image is no option of Proxmox VE":                           "likewise",
		"create: --ready is no option of Proxmox VE":                           "likewise",
		"restore: --restart is no option of Proxmox VE":                        "likewise",
		"restore: --use is no option of Proxmox VE":                            "likewise",
		"create: --agent is no option of Proxmox VE":                           "likewise",
		"restore: --agent is no option of Proxmox VE":                          "likewise",
		"set: --agent is no option of Proxmox VE":                              "likewise",
		"restore: --after is no option of Proxmox VE":                          "likewise",
		"restore: --image is no option of Proxmox VE":                          "likewise",
		"restore: --ready is no option of Proxmox VE":                          "likewise",
		"create: --sshkeys is no option of Proxmox VE":                         "likewise",
		"restore: --sshkeys is no option of Proxmox VE":                        "likewise",
		"set: --sshkeys is no option of Proxmox VE":                            "likewise",
		"set: --restart is no option of Proxmox VE":                            "likewise",
		"set: --use is no option of Proxmox VE":                                "likewise",
		"set: --after is no option of Proxmox VE":                              "likewise",
		"set: --image is no option of Proxmox VE":                              "likewise",
		"set: --ready is no option of Proxmox VE":                              "likewise",
		"remote-migrate: --bwlimit accepts number from 0; want integer from 0": "as its method does",
	})
}

func run(t *testing.T, p Node, line string) string {
	t.Helper()
	var out strings.Builder
	New(p).Run(t.Context(), strings.Fields(line), nil, &out, &out)
	return out.String()
}

func newNode(t *testing.T) Node {
	t.Helper()
	p := Node{Tree: pvefs.At(t.TempDir()), Node: "n1", RunDir: t.TempDir()}
	for node, text := range map[string]string{
		"n1/lxc/101.conf": "hostname: web\nlock: backup\nmemory: 64\nostype: debian\nrootfs: /nowhere\nlxc.tty.max: 1\nlxc.environment.runtime: A=b\n",
		"n2/lxc/102.conf": "memory: 64\n",
	} {
		path := p.Tree.Path("nodes", node)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestContainersAreShownAsUsersKnow(t *testing.T) {
	p := newNode(t)
	for line, want := range map[string]string{
		"list":             "VMID       Status     Lock         Name                \n101        stopped    backup       web                 \n",
		"status 101":       "status: stopped\n",
		"exec 101 -- true": "container '101' not running!\n",
		"enter 102":        "container 102 is on node 'n2': run this command there\n",
		"status 103":       "Configuration file 'nodes/n1/lxc/103.conf' does not exist\n",
		"config 101":       "hostname: web\nlock: backup\nmemory: 64\nostype: debian\nrootfs: /nowhere\nlxc.environment.runtime: A=b\nlxc.tty.max: 1\n",
		"cpusets":          "no running containers\n",
	} {
		if got := run(t, p, line); got != want {
			t.Errorf("pct %s\n got %q\nwant %q", line, got, want)
		}
	}
}
