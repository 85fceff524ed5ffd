package forwardpolicy

import "testing"

func TestDrops(t *testing.T) {
	const docker = "-P INPUT ACCEPT\n-P FORWARD DROP\n-A FORWARD -j DOCKER-USER\n-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n" +
		"-A FORWARD -i docker0 ! -o docker0 -j ACCEPT\n-A PVEFW-FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n"
	const ufw = "-P FORWARD DROP\n-A ufw-before-forward -p icmp -m icmp --icmp-type 8 -j ACCEPT\n-A ufw-user-limit-accept -j ACCEPT\n"
	const bridged = "-A FORWARD -m physdev --physdev-is-bridged -j ACCEPT\n"
	for _, c := range []struct {
		listing                     string
		seesBridged, isRouted, want bool
	}{
		{"-P FORWARD ACCEPT\n", true, true, false},
		{docker, true, false, true},
		{docker, false, false, false},
		{docker, false, true, true},
		{docker + bridged, true, false, false},
		{docker + bridged, true, true, true},
		{docker + "-A DOCKER-USER -i la+ -j ACCEPT\n", true, true, false},
		{docker + "-A DOCKER-USER ! -i lan -j ACCEPT\n", true, true, true},
		{docker + "-A DOCKER-USER -j ACCEPT\n", true, true, false},
		{ufw, true, true, true},
		{ufw + "-A ufw-user-forward -i lan -j ACCEPT\n", true, true, false},
	} {
		if got := Parse(c.listing, c.seesBridged).Drops("lan", c.isRouted); (got != "") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
