package checks

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"testing/fstest"

	"etcpve/fixtures/await"
	"etcpve/fixtures/debiankernel"
	"etcpve/fixtures/system"
)

// bondProblems returns a function that lists the texts of the problems on a node with an interfaces file.
func bondProblems(t *testing.T, o Options, interfaces string) func() string {
	o.Node, o.Root = "n1", t.TempDir()
	if err := os.CopyFS(o.Root, fstest.MapFS{"etc/network/interfaces": {Data: []byte(interfaces)}}); err != nil {
		t.Fatal(err)
	}
	return func() (texts string) {
		all, err := o.bonds(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range all {
			texts += fmt.Sprintf("%s: %s;", f.Condition, f.Text)
		}
		return texts
	}
}

func TestABondOfOpenVSwitchIsCheckedByItsFile(t *testing.T) {
	const file = "auto bond1\niface bond1 inet manual\n\tovs_type OVSBond\n\tovs_bridge vmbr1\n\tovs_bonds eno1 eno2\n"
	sys := fstest.MapFS{}
	for name, value := range map[string]string{"vmbr1/ifindex": "4", "eno1/ifindex": "2", "eno1/carrier": "1", "eno2/ifindex": "3", "eno2/carrier": "1"} {
		sys["class/net/"+name] = &fstest.MapFile{Data: []byte(value + "\n")}
	}
	problems := bondProblems(t, Options{Sys: sys}, file)
	if got := problems(); got != "" {
		t.Errorf("got %q for a healthy bond", got)
	}
	sys["class/net/eno2/carrier"].Data = []byte("0\n")
	if got, want := problems(), "bond-degraded: In the bond bond1 of node n1, eno2 has no link;"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestTheLossOfABondMemberIsAProblem needs the bonding driver. The bond bond1 has a partner that speaks LACP.
func TestTheLossOfABondMemberIsAProblem(t *testing.T) {
	system.Test(t)
	if !debiankernel.Enter(t) {
		return
	}
	sh := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	sh(`modprobe bonding max_bonds=0; { echo link add bond0 up type bond mode active-backup miimon 100
	for bond in bond1 partner; do echo link add $bond up type bond mode 802.3ad miimon 100 lacp_rate fast; done
	for n in 1 2 3 4; do echo link add eno$n type veth peer name port$n; done
	for n in 1 2; do echo link set eno$n master bond0; echo link set port$n up; done
	for n in 3 4; do echo link set eno$n master bond1; echo link set port$n master partner; done; } | ip -batch -`)
	problems := bondProblems(t, Options{Sys: os.DirFS("/sys")}, "auto bond0\niface bond0 inet manual\n\tbond-slaves eno1 eno2\n")
	for _, step := range []struct{ command, want string }{
		{"true", ""},
		{"ip link set port2 down", "bond0 of node n1, eno2 has no link"},
		{"ip link set port2 up", ""},
		{"ip link set eno2 nomaster; ip link set eno2 up", "bond0 of node n1, eno2 is no member"},
		{"ip link delete eno2", "bond0 of node n1, eno2 is missing"},
		{"ip link delete bond0; ip link set port4 nomaster; ip link set port4 up", "bond1 of node n1, eno4 is not in the active LACP group"},
	} {
		if sh(step.command); step.want != "" {
			step.want = "bond-degraded: In the bond " + step.want + ";"
		}
		await.Equal(t, "the problems after "+step.command, problems, step.want)
	}
}
