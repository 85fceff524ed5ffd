package safety

import (
	"slices"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
)

// Why the agents set noout for a node.
const (
	Maintenance = "maintenance"
	Shutdown    = "shutdown"
	Restart     = "restart"
)

// NooutReason returns why the agents have set noout for a node, or "" if they have not.
func NooutReason(c *state.Cluster, node string) string { return c.Claims["noout/"+node] }

// SetNoout returns the commands that keep the OSDs of a node from being marked out. There are
// none if the node has no OSDs, or if somebody else has set the flag, whose flag it then stays.
func SetNoout(c *state.Cluster, node, reason string) []client.Command {
	host, _ := c.Crush.Host(node)
	isSet, claimed := slices.Contains(c.OSDMap.HostFlags[node], "noout"), NooutReason(c, node)
	if len(host.Items) == 0 || isSet && (claimed == "" || claimed == reason) {
		return nil
	}
	return []client.Command{state.Claim("noout/"+node, reason), groupFlag("osd set-group", node)}
}

// ClearNoout returns the commands that take back what SetNoout has set.
func ClearNoout(c *state.Cluster, node string) (commands []client.Command) {
	if NooutReason(c, node) == "" {
		return nil
	}
	if slices.Contains(c.OSDMap.HostFlags[node], "noout") {
		commands = append(commands, groupFlag("osd unset-group", node))
	}
	return append(commands, state.Unclaim("noout/"+node))
}

func groupFlag(prefix, node string) client.Command {
	return client.Command{Prefix: prefix, Args: client.Args{"flags": "noout", "who": []string{node}}}
}
