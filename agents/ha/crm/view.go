// Package crm implements the HA cluster resource manager, which decides which nodes are alive, where
// each service runs and which node is fenced.
//
// A round is a function from one node's view of the cluster to a new manager status, a list of
// changes and log lines. The CRM around it acquires the manager lock and guards it with a watchdog.
// The LRMs act on the manager status.
package crm

import (
	"fmt"

	"etcpve/agents/ha"
	"etcpve/agents/ha/schedule"
)

// A View is everything a round may know, read at one moment.
type View struct {
	Node      string // the node that decides
	Now       int64  // seconds
	Status    ha.ManagerStatus
	Members   map[string]Member // every node of the cluster
	LRMs      map[string]ha.LRMStatus
	Resources map[string]ha.Resource
	Services  map[string]schedule.Service
	Rules     string // text of ha/rules.cfg
	Groups    string // text of ha/groups.cfg
	Settings  ha.Settings
	Commands  []string // lines of ha/crm_commands

	IsExtra      bool             // the round runs between two regular ones
	OfflineSince map[string]int64 // when this node first saw each node that is offline as such

	// Copies has, by service and node, the local volumes of replicated guests.
	Copies map[string]map[string]Copy

	// Check says whether a guest can run on another node. A round asks only about services that are to
	// move. Without it, every node fits.
	Check func(Move) Fit
}

func (v *View) isMember(node string) bool {
	_, found := v.Members[node]
	return found
}

// A Move is a possible change of a service's node.
type Move struct {
	SID, Target string
	IsRecovery  bool
	After       []string // the services that this round has recovered on the target
}

// A Fit says how a node suits a guest.
type Fit struct {
	Obstacle  string // continues a sentence about the node; "" if the guest can run there
	LacksRoom bool
}

// A Member is one node as the cluster sees it.
type Member struct {
	Connected bool
	Version   string // of the software there, "9.1.2"
	schedule.Node
}

// Hands are the few things a round cannot know beforehand.
type Hands interface {
	// AgentLock tries to take the lock of another node's LRM. It succeeds only
	// when that node cannot run services any more.
	AgentLock(node string) ha.Grip
	// GuestLock returns the kind of the configuration lock of a guest, or "".
	GuestLock(sid string) string
	// RunsOn returns the node whose holder record says that it runs a guest, or "".
	RunsOn(sid string) (string, error)
	// NewUID returns a string never returned before.
	NewUID() string
}

// An Outcome is what a round wants done, in this order: log the lines, make
// the changes, write the status, drop the commands it has read.
type Outcome struct {
	Lines    []Line
	Changes  []Change
	Status   ha.ManagerStatus
	Commands int  // how many of the view's commands are dealt with
	Offline  bool // the round was not finished: write nothing

	// Fenced are the nodes whose locks the round has taken. They get them back after the status is written.
	Fenced []string

	// Ignored are the rules that do not hold.
	Ignored []Ignored

	// SlowNodes are the active nodes whose locks lack the short lease that is configured.
	SlowNodes []string

	// Explain says of each service why it is where it is. It is asked for what
	// the round decided, and only until the next round begins.
	Explain func() []Verdict
}

// Ignored is a rule that does not hold, and why. The name is missing where the
// reason has it.
type Ignored struct{ Rule, Reason string }

// A Line is one line to log.
type Line struct {
	Level ha.Level
	Text  string
}

// A Change is a change of a file other than the manager status.
type Change interface{ fmt.Stringer }

// Steal moves the configuration of a service off a fenced node, or off where a
// master before has moved it without a word. It may be at its end already.
type Steal struct {
	SID, From, To string
	Unlock        bool   // remove the configuration lock the dead node left
	Fenced        string // the node that no longer holds the guest
}

func (c Steal) String() string {
	return fmt.Sprintf("service '%s': move configuration from '%s' to '%s'", c.SID, c.From, c.To)
}

// SetRequest changes the requested state in ha/resources.cfg.
type SetRequest struct {
	SID     string
	Request ha.Request
}

func (c SetRequest) String() string {
	return fmt.Sprintf("service '%s': set requested state to '%s'", c.SID, c.Request)
}

// ConvertGroups replaces groups by rules: ha/rules.cfg gets a new text, the
// resources lose their group and may get a failback, ha/groups.cfg goes.
type ConvertGroups struct {
	Read     string // of ha/rules.cfg, that the new text was made of
	Rules    string
	Failback map[string]bool // by service that had a group
}

func (c ConvertGroups) String() string {
	return fmt.Sprintf("convert the groups of %d services to rules", len(c.Failback))
}
