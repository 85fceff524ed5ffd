package ha

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// StatusFormat is the format of both status files in which an unchanged status is not written again:
// the file's modification time replaces its timestamp. Files without a number have format 1.
const StatusFormat = 2

// ManagerStatus is the content of ha/manager_status: what the master decided,
// for the LRMs and for its successor.
type ManagerStatus struct {
	Master    string                 `json:"master_node,omitempty"`
	Timestamp int64                  `json:"timestamp,omitempty"` // seconds since 1970
	Nodes     map[string]NodeState   `json:"node_status,omitempty"`
	Services  map[string]*Service    `json:"service_status,omitempty"`
	Requests  map[string]NodeRequest `json:"node_request,omitempty"`
	Disarm    *Disarm                `json:"disarm,omitempty"`
	Format    int                    `json:"format,omitempty"`
}

// Service is the CRM's record of one service. A UID stands for one decision:
// an LRM's result counts only for the UID it was given.
type Service struct {
	State           ServiceState `json:"state"`
	Node            string       `json:"node"`
	UID             string       `json:"uid,omitempty"`
	Target          string       `json:"target,omitempty"`
	Timeout         *int         `json:"timeout,omitempty"` // seconds; nil: none given
	Running         Flag         `json:"running,omitempty"` // an LRM has seen it run
	Command         *Command     `json:"cmd,omitempty"`     // queued by an operator
	FailedNodes     []string     `json:"failed_nodes,omitempty"`
	MaintenanceNode string       `json:"maintenance_node,omitempty"` // where it returns to
	FailedTarget    string       `json:"failed_target,omitempty"`    // where it should go, while the master pauses after failed moves
	Reason          string       `json:"reason,omitempty"`           // why its last start has failed, in the state error
}

// AwaitsLRM reports whether the CRM is waiting for an LRM to start, stop or move the service.
func (s *Service) AwaitsLRM() bool {
	return s.State == RequestStop || s.State.Moving() || s.State == Started && !bool(s.Running)
}

// IsSettled reports whether the service is where the CRM wants it, stopped or running. The LRM keeps it
// so by itself, and the CRM needs to hear only of a failure.
func (s *Service) IsSettled() bool {
	runsWell := bool(s.Running) && len(s.FailedNodes) == 0
	return s.State == Stopped || s.State == Started && runsWell
}

// IsRecovering reports whether the service waits for the fencing of its node, or for a new node.
func (s *Service) IsRecovering() bool { return s.State == Fence || s.State == Recovery }

// MayRunOn reports whether the guest of the service may have a process on a node. A service that is
// being recovered has lost the target of its migration, so it may be anywhere.
func (s *Service) MayRunOn(node string) bool {
	return s.Node == node || s.Target == node || s.IsRecovering()
}

// NodeRequest is what operators asked of a node.
type NodeRequest struct {
	Maintenance Flag `json:"maintenance,omitempty"`
	// EvacuateVMs is the maintenance mode for VMs alone. The node stays online, and its LRM works as usual.
	EvacuateVMs Flag `json:"evacuate_vms,omitempty"`
}

// Disarm records that HA is, or is about to be, switched off.
type Disarm struct {
	Mode  DisarmMode  `json:"mode"`
	State DisarmState `json:"state"`
}

// A DisarmMode says what happens to services while HA is off.
type DisarmMode string

// The ways to disarm: freeze keeps services as they are, ignore leaves them to
// the operator.
const (
	DisarmFreeze DisarmMode = "freeze"
	DisarmIgnore DisarmMode = "ignore"
)

// A DisarmState says how far disarming has come.
type DisarmState string

// The states of disarming.
const (
	Disarming DisarmState = "disarming"
	Disarmed  DisarmState = "disarmed"
)

// Disarmed reports whether HA is switched off completely.
func (m *ManagerStatus) Disarmed() bool {
	return m.Disarm != nil && m.Disarm.State == Disarmed
}

// Clone returns a copy that shares nothing with m.
func (m *ManagerStatus) Clone() ManagerStatus {
	c := *m
	c.Nodes = maps.Clone(m.Nodes)
	c.Requests = maps.Clone(m.Requests)
	c.Services = make(map[string]*Service, len(m.Services))
	for sid, s := range m.Services {
		c.Services[sid] = s.clone()
	}
	if m.Disarm != nil {
		d := *m.Disarm
		c.Disarm = &d
	}
	return c
}

// SIDs returns the ids of all services in their order.
func (m *ManagerStatus) SIDs() []string {
	sids := slices.AppendSeq(make([]string, 0, len(m.Services)), maps.Keys(m.Services))
	slices.Sort(sids)
	return sids
}

// ActiveOn counts the services that need the LRM of a node.
func (m *ManagerStatus) ActiveOn(node string) (n int) {
	for _, s := range m.Services {
		if (s.Node == node || s.Target == node) && !s.State.Idle() {
			n++
		}
	}
	return n
}

// ServicesOn returns the sorted services whose guests may have a process on a node.
func (m *ManagerStatus) ServicesOn(node string) []string {
	return slices.DeleteFunc(m.SIDs(), func(sid string) bool { return !m.Services[sid].MayRunOn(node) })
}

// WhyNotAdmitted says why the guest of a service must not start on a node now, or arrive there by live
// migration; "" if it may. isGuarded says that the node's LRM has armed the watchdog, and knows of the service.
func (m *ManagerStatus) WhyNotAdmitted(sid, node string, isGuarded bool) string {
	switch s := m.Services[sid]; {
	case s == nil, m.Disarm != nil && !s.State.Moving() && !s.IsRecovering(): // the master would not start it elsewhere
		return ""
	case s.IsRecovering():
		return fmt.Sprintf("HA is recovering the guest from node '%s'", s.Node)
	case !s.MayRunOn(node):
		return fmt.Sprintf("HA has not assigned the guest to node '%s'; move it with 'ha-manager migrate'", node)
	case !isGuarded:
		return fmt.Sprintf("HA manages the guest, and node '%s' does not hold its HA lock with an armed watchdog; see 'ha-manager status'", node)
	}
	return ""
}

// WaitsForOfflineNode reports whether a service is frozen on a node that is away. The master does not
// recover it: a frozen guest may still run, on a node that no watchdog resets.
func (m *ManagerStatus) WaitsForOfflineNode(sid string) bool {
	s := m.Services[sid]
	return s != nil && s.State == Freeze && (m.Nodes[s.Node] == Unknown || m.Nodes[s.Node] == Gone)
}

// FenceRequested reports whether a node, or a service on it, waits to be fenced.
func (m *ManagerStatus) FenceRequested(node string) bool {
	return m.Nodes[node] == Fencing || m.FencesServiceOn(node)
}

// FencesServiceOn reports whether a service on a node waits for its fencing.
func (m *ManagerStatus) FencesServiceOn(node string) bool {
	for _, s := range m.Services {
		if s.Node == node && s.State == Fence {
			return true
		}
	}
	return false
}

func (s *Service) clone() *Service {
	c := *s
	c.FailedNodes = slices.Clone(s.FailedNodes)
	return &c
}

// LRMStatus is the content of nodes/NODE/lrm_status.
type LRMStatus struct {
	State     LRMState          `json:"state"`
	Mode      Mode              `json:"mode"`
	Results   map[string]Result `json:"results"` // by UID
	Timestamp int64             `json:"timestamp"`
	Lease     Lease             `json:"lease,omitempty"` // of the node's lock, while that is held with a short one, and after a shutdown
	Format    int               `json:"format,omitempty"`

	GoesDown Flag `json:"goes_down,omitempty"` // the node shuts down or reboots once its services have left
	// IsLeaving says that the node shuts down or reboots, under any policy. It stays until the node is back.
	IsLeaving Flag `json:"leaving,omitempty"`

	// Unguarded are the services that run while the watchdog is not armed, as after a restart of the LRM or a disarm.
	Unguarded []string `json:"unguarded,omitempty"`

	// IsStopped says that an operator has stopped pve-ha-lrm. The mode has the master freeze the node's services.
	IsStopped Flag `json:"stopped,omitempty"`
	// IsCRMStopped says the same of pve-ha-crm, which has no status of its own.
	IsCRMStopped Flag `json:"crm_stopped,omitempty"`
}

// Result is the outcome of the job an LRM did for one UID.
type Result struct {
	SID   string       `json:"sid"`
	Code  Code         `json:"exit_code"`
	State ServiceState `json:"state"`

	Reason string `json:"reason,omitempty"` // why a start has failed
}

// Command is a verb with its one argument, stored as a JSON array of two.
type Command struct {
	Verb     string // migrate, relocate or stop
	Argument string // a node or seconds
}

// MarshalJSON writes the command as an array.
func (c Command) MarshalJSON() ([]byte, error) {
	return json.Marshal([2]string{c.Verb, c.Argument})
}

// UnmarshalJSON reads an array of a verb and a string or number.
func (c *Command) UnmarshalJSON(text []byte) error {
	var words []any
	if err := json.Unmarshal(text, &words); err != nil {
		return fmt.Errorf("queued command: %w", err)
	}
	if len(words) != 2 && len(words) != 3 { // Proxmox VE 9.3 appends a migration's options, which HA chooses itself here
		return fmt.Errorf("queued HA command: it has %d words, expected 2 or 3", len(words))
	}
	c.Verb, c.Argument = fmt.Sprint(words[0]), fmt.Sprint(words[1])
	return nil
}

// Flag is a boolean that is written as 1 or 0, and read from numbers, strings
// and booleans, as Perl wrote them.
type Flag bool

// MarshalJSON writes 1 or 0.
func (f Flag) MarshalJSON() ([]byte, error) {
	if f {
		return []byte("1"), nil
	}
	return []byte("0"), nil
}

// UnmarshalJSON reads what Perl calls true or false.
func (f *Flag) UnmarshalJSON(text []byte) error {
	switch string(text) {
	case "0", `"0"`, `""`, "false", "null":
		*f = false
	default:
		*f = true
	}
	return nil
}
