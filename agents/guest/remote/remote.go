// Package remote migrates guests between clusters, with the protocol of Proxmox VE.
//
// The source task requests a tunnel from the other cluster's API. The target task behind it creates
// the volumes and the configuration, receives the state of a running VM, and undoes everything
// unless it is told that the guest has arrived. Commands are JSON lines on one connection; volumes,
// disks and memory have their own connections, each with a ticket.
//
// The source keeps its copy, stopped and locked, unless it is told to delete it. If the connection
// breaks when the guest may already run on the target, it stays stopped on the source, so that it
// never runs twice.
//
// A remote caller cannot name a volume that was not created for this guest, or a setting that is
// reserved for root.
package remote

import (
	"context"
	"fmt"
	"maps"
	"net"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Parameters of the tasks.
const (
	KeyEndpoint = "endpoint" // of the sending task: the file below the tree that says where the other cluster is, with a token
	KeyCaller   = "caller"   // of the receiving task: who sends
	KeyStorages = "storages" // of the receiving task: those that the caller may use
	KeyBridges  = "bridges"  // likewise
	KeySocket   = "socket"   // which the receiving task notes when it listens
)

// Verbs move the guests of one kind to and from other clusters. Only Live may be nil, for a kind
// that does not move as it runs.
type Verbs struct {
	Kind   layout.Kind
	Job    func(vmid uint32, params map[string]string, log *task.Log) job.Job
	RunDir string // of the kind's guests, where migrations listen
	Live   Live

	// Local names the settings of a guest that use what only its node has.
	Local func(*guest.Config) []string

	// As returns a call with the name and the rights of a caller.
	As func(caller string) (*method.Call, error)

	// Ticket lets a caller connect to a socket of this node through the API.
	Ticket func(caller, socket string) (string, error)
}

// Live moves the memory and the open disks of a running guest.
type Live interface {
	Source
	Target
}

// A Source is the end that a running guest leaves.
type Source interface {
	// Hardware returns what the state of a guest needs, and adapts its configuration to that.
	Hardware(ctx context.Context, j job.Job, c *guest.Config) (guestkit.Hardware, error)
	// Paused reports whether a guest is paused, and refuses one that is in no state to move.
	Paused(ctx context.Context, j job.Job) (bool, error)
	// Send copies disks and memory. When it returns, the guest stands still here.
	Send(ctx context.Context, j job.Job, t Transfer) error
	// Stay lets a guest go on here; ran is false if it was paused.
	Stay(ctx context.Context, j job.Job, ran bool) error
}

// A Target is the end at which a running guest arrives.
type Target interface {
	// Start starts the process that waits for the state of a guest and for its drives, whose
	// sizes in bytes are given by key.
	Start(ctx context.Context, j job.Job, c *guest.Config, on guestkit.Hardware, drives map[string]int64) (Waiting, error)
	// Loaded fails unless the state has arrived.
	Loaded(ctx context.Context, j job.Job) error
	// TakeOver activates the disks of the guest that has arrived, and with run resumes it.
	TakeOver(ctx context.Context, j job.Job, run bool) error
	// Trim asks the guest to discard unused blocks.
	Trim(ctx context.Context, j job.Job)
	// Discard ends the process that waits.
	Discard(ctx context.Context, j job.Job) error
}

// A Transfer is the state of a running guest on its way out.
type Transfer struct {
	Config *guest.Config
	Drives []string // keys of those that are mirrored
	Limit  int64    // bytes per second; 0 for none

	// Memory and Disks join a local connection with the other cluster. Disks is nil without drives.
	Memory, Disks func(context.Context, net.Conn) error
}

// Waiting is a process that waits for the state of a guest.
type Waiting struct {
	// Memory and Disks join a connection of the other cluster with it.
	Memory, Disks func(context.Context, net.Conn) error
	// Failure returns why it could not load the state, if it has tried.
	Failure func(context.Context) error

	Exports map[string]string // NBD names by the keys of drives
}

// Handlers returns the tasks of within, which move guests within the cluster, so that
// each does what its parameters ask for.
func (v Verbs) Handlers(within map[string]task.Handler) map[string]task.Handler {
	return v.choose(within, v.send, atOnce(maxArrivals, v.receive))
}

// maxArrivals is how many guests may come at the same time. Who sends one may take as long
// as they like for it, and the node does only so many tasks at once.
const maxArrivals = 32

// atOnce refuses work while there is too much of it.
func atOnce(most int, do func(context.Context, job.Job) error) func(context.Context, job.Job) error {
	places := make(chan struct{}, most)
	return func(ctx context.Context, j job.Job) error {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
			return do(ctx, j)
		default:
			return fmt.Errorf("%d incoming remote migrations are already running: try again later", most)
		}
	}
}

// Repairs does the same with what cleans up after a task whose agent died.
func (v Verbs) Repairs(within map[string]task.Handler) map[string]task.Handler {
	return v.choose(within, v.repairSend, v.repairReceive)
}

func (v Verbs) choose(within map[string]task.Handler, send, receive func(context.Context, job.Job) error) map[string]task.Handler {
	all := maps.Clone(within)
	sends, receives := guestkit.TaskType(v.Kind, "migrate"), guestkit.TaskType(v.Kind, "tunnel")
	all[sends] = v.either(KeyEndpoint, send, within[sends])
	all[receives] = v.either(KeyCaller, receive, within[receives])
	return all
}

// either is the work of this package if a parameter is given.
func (v Verbs) either(parameter string, do func(context.Context, job.Job) error, otherwise task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		if r.Params[parameter] == "" {
			return otherwise(ctx, r, log)
		}
		vmid, err := conf.VMID(r.ID)
		if err != nil {
			return err
		}
		return do(ctx, v.Job(vmid, r.Params, log))
	}
}
