package corosync

import (
	"fmt"
	"strconv"

	"etcpve/cfs/format/text"
)

// instead says what does here what an option of votequorum does with corosync. Who has
// quorum is decided by the nodes that vote on each change, not by counting at each node.
var instead = []struct{ key, message string }{
	{"two_node", "use 'pvecm qdevice setup' to give the deciding vote to a third machine, or set quorum_votes: 2 on the node that should keep running alone"},
	{"wait_for_all", "a node alone never has quorum here, whether or not it has seen the others"},
	{"last_man_standing", "use 'pvecm expected N' to let the online nodes continue with fewer votes"},
	{"last_man_standing_window", "use 'pvecm expected N' to let the online nodes continue with fewer votes"},
	{"auto_tie_breaker", "to break a tie, use 'pvecm qdevice setup', or give one node more quorum_votes than all others together"},
	{"auto_tie_breaker_node", "to break a tie, use 'pvecm qdevice setup', or give one node more quorum_votes than all others together"},
	{"allow_downscale", "use 'pvecm expected N' to lower the expected votes, or 'pvecm delnode' to remove a node and its votes"},
}

// Ineffective warns of options of votequorum that somebody has switched on and that have no
// effect here. Each warning names what to use instead.
func Ineffective(root *Section) (warnings []text.Error) {
	quorum := root.Sections["quorum"]
	if quorum == nil {
		return nil
	}
	warn := func(key, instead string) {
		warnings = append(warnings, text.Error{File: File, Line: quorum.at(key), Key: "quorum: " + key, Message: "has no effect here: " + instead})
	}
	for _, o := range instead {
		if v := quorum.Entries[o.key]; v != "" && v != "0" && v != "no" {
			warn(o.key, o.message)
		}
	}
	if v, given := quorum.Entries["expected_votes"]; given {
		votes := uint64(0)
		if d, err := Define(root); err == nil {
			for _, n := range d.Nodes {
				votes += uint64(n.Votes)
			}
		}
		if n, err := strconv.ParseUint(v, 10, 32); err != nil || n != votes {
			warn("expected_votes", fmt.Sprintf("the nodes have %d votes; 'pvecm expected N' lowers how many are expected", votes))
		}
	}
	return warnings
}
