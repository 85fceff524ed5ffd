package hacheck

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/text"
)

// CommandsFile has the orders that wait for the master, one on each line.
const CommandsFile = "ha/crm_commands"

// Words splits a line of CommandsFile. Proxmox VE 9.3 writes a migration with options as JSON; HA chooses those itself here.
func Words(line string) []string {
	var motion struct{ Task, SID, Node string }
	if json.Unmarshal([]byte(line), &motion) == nil && motion.Task != "" {
		return []string{motion.Task, motion.SID, motion.Node}
	}
	return strings.Fields(line)
}

// Orders judges new content for CommandsFile. It refuses the lines migrate and relocate that the content adds and the master would drop.
func Orders(t Tree, content string) (refused []text.Error) {
	c, queued := readCluster(t), map[string]int{}
	for _, l := range text.Lines(c.read(CommandsFile)) {
		queued[l.Text]++
	}
	var earlier []string // the first two words of each order
	for _, l := range text.Lines(content) {
		words := Words(l.Text)
		queued[l.Text]--
		isMotion := len(words) == 3 && (words[0] == "migrate" || words[0] == "relocate")
		if isMotion && queued[l.Text] < 0 {
			if why := c.whyDropped(words[1], words[2], earlier); why != "" {
				refused = append(refused, text.Error{File: CommandsFile, Line: l.Number,
					Message: fmt.Sprintf("cannot %s service '%s' to node '%s': %s", words[0], words[1], words[2], why)})
			}
		}
		earlier = append(earlier, strings.Join(words[:min(len(words), 2)], " "))
	}
	return refused
}

// whyDropped says why the master would not move a service to a node; "" if it would, or the service is there or on its way.
func (c cluster) whyDropped(sid, target string, earlier []string) string {
	s := c.status.Services[sid]
	switch {
	case !c.services.Managed(sid):
		return "HA does not manage it"
	case s.State == "fence" || s.State == "recovery":
		return "HA is recovering it from node " + s.Node
	case cmp.Or(s.Target, s.Node) == target:
		return ""
	case s.State == "migrate" || s.State == "relocate":
		return "it is moving to node " + s.Target + "; try again when it has arrived"
	case s.State == "error":
		return fmt.Sprintf("it is in the state error; run 'ha-manager set %s --state disabled' first", sid)
	case c.isStopping(sid) || slices.Contains(earlier, "stop "+sid):
		return "HA has yet to see it stopped; try again when 'ha-manager status' shows that"
	case s.State == "freeze": // the order waits for the thaw
	case c.isDisarmedAfter(earlier):
		return "HA is disarmed; run 'ha-manager crm-command arm-ha' first"
	case c.isOffline(s.Node):
		return "its node " + s.Node + " is offline"
	}
	return c.whyNotThere(sid, target)
}

func (c cluster) isDisarmedAfter(orders []string) bool {
	isDisarmed := c.status.Disarm != nil
	for _, order := range orders {
		if verb, _, _ := strings.Cut(order, " "); verb == "arm-ha" || verb == "disarm-ha" {
			isDisarmed = verb == "disarm-ha"
		}
	}
	return isDisarmed
}

// isStopping reports whether a service is in the state request_stop, or the master will put it there next.
func (c cluster) isStopping(sid string) bool {
	state, isToRun := c.status.Services[sid].State, c.services[sid] == "started" || c.services[sid] == "enabled"
	if isToRun {
		return state == "request_stop"
	}
	return state != "stopped"
}

// whyNotThere says why the master would not send a service to a node.
func (c cluster) whyNotThere(sid, target string) string {
	_, isMember := c.members.Nodes[target]
	switch state := c.status.Nodes[target]; {
	case c.members.Cluster && !isMember:
		return "that node is not a member of the cluster"
	case c.isOffline(target):
		return "that node is offline"
	case state == "maintenance" || state == "fence":
		return "that node is in the HA state " + state
	case c.isLRMStopped(target):
		return "pve-ha-lrm is stopped there"
	}
	all, _ := rules.Parse(c.read(resources.RulesFile))
	_, sound := rules.Check(all, slices.Sorted(maps.Keys(c.status.Nodes)))
	var rivals []string
	for _, other := range c.status.StayingOn(target, rules.Derive(sound).Apart(sid)) {
		rivals = append(rivals, "'"+other+"'")
	}
	if rivals != nil {
		return "negative affinity with " + strings.Join(rivals, ", ") + " there"
	}
	return ""
}
