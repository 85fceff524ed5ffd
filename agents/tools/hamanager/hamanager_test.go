package hamanager

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/agents/ha/files"
	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

// tree is a cluster of three nodes with two VMs and a container.
func tree(t *testing.T) files.Tree {
	t.Helper()
	tr := files.Tree{Root: pvefs.At(t.TempDir())}
	for _, name := range []string{"nodes/n1/qemu-server/100.conf", "nodes/n2/qemu-server/101.conf", "nodes/n3/lxc/102.conf"} {
		if err := tr.Write(name, "memory: 64\n"); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.Write(t, tr.Root)
	return tr
}

// call runs a command line and returns its output and errors.
func call(t *testing.T, tr files.Tree, line string) string {
	t.Helper()
	guestlist.Write(t, tr.Root)
	var out, errs strings.Builder
	code := New(tr.Root).Run(t.Context(), strings.Fields(line), nil, &out, &errs)
	if code != 0 {
		return fmt.Sprintf("%d: %s", code, strings.SplitN(errs.String(), "\n", 2)[0])
	}
	return out.String()
}

func TestCommandsEditFiles(t *testing.T) {
	tr := tree(t)
	for _, c := range []struct{ line, file, want string }{
		{"add 100 --state started --max_restart 3", files.Resources, "vm: 100\n\tstate started\n\tmax_restart 3\n\n"},
		{"add ct:102", files.Resources, "vm: 100\n\tstate started\n\tmax_restart 3\n\nct: 102\n\n"},
		{"set vm:100 --state stopped --delete max_restart", files.Resources, "vm: 100\n\tstate stopped\n\nct: 102\n\n"},
		{"rules add resource-affinity pair --resources vm:100,ct:102 --affinity positive", files.Rules,
			"resource-affinity: pair\n\tresources vm:100,ct:102\n\taffinity positive\n\n"},
		{"remove vm:100", files.Rules, "resource-affinity: pair\n\tresources ct:102\n\taffinity positive\n\n"},
		{"remove ct:102", files.Rules, ""},
		{"add ct:102 --type ct", files.Resources, "ct: 102\n\n"},
		{"groupadd near --nodes n1:2,n2", files.Groups, "group: near\n\tnodes n1:2,n2\n\n"},
		{"groupset near --restricted 1 --delete comment", files.Groups, "group: near\n\tnodes n1:2,n2\n\trestricted 1\n\n"},
		{"groupremove near", files.Groups, ""},
		{"add 100", files.Resources, "ct: 102\n\nvm: 100\n\n"},
		{"crm-command migrate 100 n2", files.Commands, "migrate vm:100 n2\n"},
		{"crm-command stop ct:102 0", files.Commands, "migrate vm:100 n2\nstop ct:102 0\n"},
		{"crm-command node-maintenance enable n3", files.Commands, "migrate vm:100 n2\nstop ct:102 0\nenable-node-maintenance n3\n"},
		{"relocate 100 n3", files.Commands, "migrate vm:100 n2\nstop ct:102 0\nenable-node-maintenance n3\nrelocate vm:100 n3\n"},
		{"rules add node-affinity home --resources vm:100 --nodes n1:2,n2", files.Rules,
			"node-affinity: home\n\tresources vm:100\n\tnodes n1:2,n2\n\n"},
		{"rules set node-affinity home --nodes n1", files.Rules, "node-affinity: home\n\tresources vm:100\n\tnodes n1\n\n"},
		{"rules set node-affinity home --disable 1", files.Rules, "node-affinity: home\n\tresources vm:100\n\tnodes n1\n\tdisable 1\n\n"},
		{"rules set node-affinity home --disable 0", files.Rules, "node-affinity: home\n\tresources vm:100\n\tnodes n1\n\n"},
		{"rules remove home", files.Rules, ""},
	} {
		if got := call(t, tr, c.line); got != "" {
			t.Errorf("%s: %s", c.line, got)
		}
		if got, err := tr.Read(c.file); err != nil || got != c.want {
			t.Errorf("%s: %v, file is\n%s", c.line, err, got)
		}
	}
}

func TestCommandsRefuse(t *testing.T) {
	tr := tree(t)
	call(t, tr, "add 100")
	call(t, tr, "rules add resource-affinity apart --resources vm:100,vm:101 --affinity negative")
	call(t, tr, "groupadd near --nodes n1")
	call(t, tr, "add 101 --group near")
	for line, want := range map[string]string{
		"groupremove near": "255: group 'near' is used by service 'vm:101'",
		"groupadd far":     "255: 400 Parameter verification failed.",
		"groupset near --restricted 1 --digest 00": "255: ha/groups.cfg: detected modified configuration - file changed by other user? Try again",
		"add ct:102 --type vm":                     "255: service 'ct:102' is not of type 'vm'",
		"add 100":                                  "255: ha/resources.cfg: service 'vm:100' is already an HA resource",
		"add vm:999":                               "255: service 'vm:999': no such guest",
		"remove 102":                               "255: cannot delete service '102', not HA managed: no such resource",
		"crm-command migrate 999 n1":               "255: service '999': no such guest",
		"rules add resource-affinity pair --resources vm:100,vm:101 --affinity positive": "255: ha/rules.cfg: rule 'apart': rule shares two or more resources with a positive resource affinity rule",
		"rules add resource-affinity one --resources vm:100 --affinity positive":         "255: ha/rules.cfg: rule 'one': rule is ineffective as there are less than two resources",
		"rules set node-affinity apart --comment x":                                      "255: ha/rules.cfg: rule 'apart' is of type 'resource-affinity'",
		"rules add node-affinity bad --resources vm:100 --nodes n1:first":                "255: 400 Parameter verification failed.",
		"rules add node-affinity bad --resources vm:100":                                 "255: ha/rules.cfg: nodes: section 'bad' of type 'node-affinity' lacks this required key",
		"rules add resource-affinity bad --resources vm:100,vm:101":                      "255: ha/rules.cfg: affinity: section 'bad' of type 'resource-affinity' lacks this required key",
		"rules set resource-affinity apart --nodes n1":                                   "255: rules of type 'resource-affinity' have no option 'nodes'",
		"migrate 102 n1":                         "255: service 'ct:102' is not managed by HA",
		"crm-command relocate 100 n9":            "255: no such cluster node 'n9'",
		"crm-command node-maintenance enable n9": "255: no such cluster node 'n9'",
		"crm-command disarm-ha thaw":             "255: 400 Parameter verification failed.",
		"rules add resource-affinity apart --resources vm:100,vm:101 --affinity negative": "255: ha/rules.cfg: section: 'apart' already exists",
	} {
		if got := call(t, tr, line); got != want {
			t.Errorf("%s\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestStatusTellsWhoDoesWhat(t *testing.T) {
	tr := tree(t)
	call(t, tr, "add 100")
	call(t, tr, "add 101")
	call(t, tr, "add 102 --state ignored")
	now := time.Now().Unix()
	for name, text := range map[string]string{
		".members":            `{"nodename":"n1","cluster":{"quorate":1}}`,
		files.Status:          fmt.Sprintf(`{"master_node":"n2","timestamp":%d,"service_status":{"vm:100":{"state":"started","node":"n1","running":1}}}`, now),
		"nodes/n1/lrm_status": fmt.Sprintf(`{"state":"active","mode":"active","timestamp":%d}`, now),
		"nodes/n2/lrm_status": fmt.Sprintf(`{"state":"wait_for_agent_lock","mode":"active","timestamp":%d}`, now),
		"nodes/n3/lrm_status": `{"state":"active","mode":"active","timestamp":1}`,
	} {
		if err := os.WriteFile(tr.Root.Path(name), []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	at, long := time.Unix(now, 0).Format(time.ANSIC), time.Unix(1, 0).Format(time.ANSIC)
	want := "quorum OK\nmaster n2 (active, " + at + ")\nfencing armed (CRM watchdog active)\nlrm n1 (active, " + at + ")\nlrm n2 (idle, " + at + ")\n" +
		"lrm n3 (old timestamp - dead?, " + long + ")\n" +
		"service ct:102 (n3, ignored)\nservice vm:100 (n1, started)\nservice vm:101 (n2, queued)\n"
	if got := call(t, tr, "status"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := call(t, tr, "config --type ct"); got != "ct:102\n\tstate ignored\n\n" {
		t.Errorf("%q", got)
	}
}

// TestMotionMindsTheRules asks for motions that rules forbid, or widen.
func TestMotionMindsTheRules(t *testing.T) {
	tr := tree(t)
	for _, line := range []string{"add 100", "add 101", "add 102",
		"rules add resource-affinity apart --resources vm:100,vm:101 --affinity negative",
		"rules add resource-affinity pair --resources vm:100,ct:102 --affinity positive"} {
		if got := call(t, tr, line); got != "" {
			t.Fatalf("%s: %s", line, got)
		}
	}
	status := `{"node_status":{"n1":"online","n2":"online","n3":"online"},` +
		`"service_status":{"vm:100":{"state":"started","node":"n1"},"vm:101":{"state":"started","node":"n2"},"ct:102":{"state":"started","node":"n1"}}}`
	if err := tr.Write(files.Status, status); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"migrate 100 n2":  "255: cannot migrate service 'vm:100' to node 'n2': negative affinity with 'vm:101' there",
		"relocate 100 n3": "positive affinity with service 'vm:100': relocate to node 'n3' too: 'ct:102'\n",
		"migrate 101 n3":  "",
	} {
		if got := call(t, tr, line); got != want {
			t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}

func TestRulesAreShownWithWhatIsWrong(t *testing.T) {
	t.Setenv("LC_ALL", "C")
	tr := tree(t)
	text := "node-affinity: home\n\tcomment near\n\tnodes n1\n\tresources vm:100\n\nresource-affinity: lone\n\taffinity positive\n\tresources vm:101\n\n" +
		"node-affinity: off\n\tdisable 0\n\tnodes n2\n\tresources vm:100\n\n"
	if err := tr.Write(files.Rules, text); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"rules config --noborder 1": "enabled state    rule type              resources comment\n" +
			"1       in use   home node-affinity     vm:100    near\n" +
			"1       ignored  lone resource-affinity vm:101\n" +
			"0       disabled off  node-affinity     vm:100\n",
		"rules list --noheader 1 --noborder 1 --type node-affinity": "home\noff\n",
		"rules list --output-format json --resource vm:101": `[{"affinity":"positive","digest":"d856c888585ff02cee43283d218f8eb5d725d826","enabled":1,"errors":["rule is ineffective as there are less than two resources"],` +
			`"order":2,"resources":"vm:101","rule":"lone","state":"ignored","type":"resource-affinity"}]` + "\n",
	} {
		if got := call(t, tr, line); got != want {
			t.Errorf("%s\n got\n%s\nwant\n%s", line, got, want)
		}
	}
}

func TestCommandsAreThoseOfProxmoxVE(t *testing.T) {
	clitest.Check(t, New(pvefs.Tree{}), map[string]string{"crm-command migrate: --with-conntrack-state is no option of Proxmox VE": "newer than the recorded commands"})
}

func TestGeneratedTextsAreCurrent(t *testing.T) { clitest.Generated(t, New(pvefs.Tree{})) }

func TestCommandsWarnOfWhatHAWillDo(t *testing.T) {
	tr := tree(t)
	for name, text := range map[string]string{
		".members":                      `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`,
		"nodes/n2/qemu-server/101.conf": "ide2: local:iso/x.iso,media=cdrom\n",
		files.Status:                    `{"node_status":{"n0":"online","n1":"online","n2":"online","n3":"unknown"},"service_status":{"vm:110":{"node":"n1","state":"error"},"vm:111":{"node":"n3","state":"freeze"}}}`,
		"nodes/n3/qemu-server/111.conf": "",
		"nodes/n1/qemu-server/110.conf": "",
		files.Rules:                     "node-affinity: home\n\tresources vm:100\n\tnodes n0:1,n1:2,n2\n",
	} {
		if err := tr.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	const inError = "warning: service 'vm:110' in error state, must be disabled and fixed first: ha-manager set vm:110 --state disabled\n"
	const isFrozen = "warning: service 'vm:111' is frozen, and nothing happens until node n3 is back; if it is dead, see 'A node is dead' in etcpve-troubleshooting(7)\n"
	for _, c := range [][2]string{
		{"add 100", ""},
		{"add 110", ""},
		{"add 111", ""},
		{"relocate 111 n2", isFrozen},
		{"set 111 --state started", isFrozen},
		{"set 111 --state ignored", ""},
		{"set 110 --state started", inError},
		{"set 110 --state disabled", ""},
		{"add 101", "warning: service 'vm:101' may not survive the loss of its node: n1 may lack the local CD image local:iso/x.iso\n"},
		{"migrate 100 n2", "warning: HA will move service 'vm:100' off node n2 again, because a node affinity rule prefers node n1\n"},
		{"migrate 101 n1", "warning: service 'vm:101': node n1 cannot get the local CD image local:iso/x.iso\n"},
	} {
		var out strings.Builder
		guestlist.Write(t, tr.Root)
		if code := New(tr.Root).Run(t.Context(), strings.Fields(c[0]), nil, &out, &out); code != 0 || out.String() != c[1] {
			t.Errorf("%s: got %d, %q; want %q", c[0], code, &out, c[1])
		}
	}
}

func TestWhatHAWouldDropOrRunTwiceIsRefused(t *testing.T) {
	tr := tree(t)
	const managed = "vm: 100\n\nct: 102\n\tstate ignored\n"
	for name, text := range map[string]string{
		".members":      `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":0},"n3":{"online":0}}}`,
		files.Resources: managed, files.Status: `{"service_status":{"vm:100":{"node":"n1","state":"error"}}}`,
	} {
		if err := tr.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"add 101":                 "node n2 is offline and may still run it",
		"set 102 --state started": "node n3 is offline and may still run it",
		"migrate 100 n2":          "it is in the state error",
		"relocate 102 n1":         "HA does not manage it",
	} {
		var out strings.Builder
		if code := New(tr.Root).Run(t.Context(), strings.Fields(line), nil, &out, &out); code == 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %d, %q; want the error %q", line, code, &out, want)
		}
	}
	queued, _ := tr.Read(files.Commands)
	if now, _ := tr.Read(files.Resources); now != managed || queued != "" {
		t.Errorf("got the resources %q and the commands %q, want no change", now, queued)
	}
}

func TestAMoveToANodeWithoutTheStorageIsRefused(t *testing.T) {
	tr := tree(t)
	for name, text := range map[string]string{
		".members":                      `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`,
		"storage.cfg":                   "dir: san\n\tpath /san\n\tshared 1\n\tnodes n1\n",
		"nodes/n1/qemu-server/100.conf": "scsi0: san:100/vm-100-disk-0.raw\n",
		files.Resources:                 "vm: 100\n",
	} {
		if err := tr.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	for _, verb := range []string{"migrate", "relocate"} {
		var out strings.Builder
		code := New(tr.Root).Run(t.Context(), []string{verb, "100", "n2"}, nil, &out, &out)
		if want := "cannot " + verb + " service 'vm:100' to node 'n2': it lacks the storage san"; code == 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %d, %q; want the error %q", verb, code, &out, want)
		}
	}
	if queued, err := tr.Read(files.Commands); queued != "" || err != nil {
		t.Errorf("got the commands %q, %v; want none", queued, err)
	}
}
