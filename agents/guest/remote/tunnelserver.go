package remote

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/methods"
	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/websocket"
	"etcpve/agents/storage"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Keys say who comes to a door, and let callers through.
type Keys interface {
	// TunnelTicket lets a caller connect to a socket of a migration.
	TunnelTicket(caller, socket string) (string, error)
	// VerifyTunnelTicket returns why a ticket is not good for that.
	VerifyTunnelTicket(ticket, caller, socket string) error
}

// A TunnelServer is where guests of other clusters come in: it has the methods by which another
// cluster begins a task of this package, and is connected with it.
type TunnelServer struct {
	Tree     pvefs.Tree // the cluster file system
	Node     string     // the local node
	Kind     layout.Kind
	Guests   string // run directory of guests, where migrations listen
	Keys     Keys
	Storages storage.Catalog // what the node knows of its storages
	Log      *slog.Logger
}

// Methods let another cluster send a guest.
func (p TunnelServer) Methods() []method.Method {
	one := pathOf(p.Kind)
	return method.Table(methods.Names(), []method.Method{
		{At: "POST" + one + "/mtunnel", Text: "Open a tunnel for receiving a guest that migrates from another cluster.", Do: p.openTunnel, LocalOnly: true,
			Needs: append(method.On("/vms/{vmid}", "VM.Allocate"), method.On("/", "Sys.Incoming")...), Keys: schema.Keys{
				"storages": schema.Named("pve-storage-id-list").Help("The target storages that the incoming guest may use."),
				"bridges":  schema.Named("pve-bridge-id-list").Help("The target bridges that the incoming guest may use."),
			}},
		{At: "GET" + one + "/mtunnelwebsocket", Text: "Open a WebSocket connection to the tunnel of an incoming remote migration.", Upgrade: p.joinTunnel, LocalOnly: true, Keys: schema.Keys{
			"socket": schema.Text().Must().Help("Path of the tunnel's Unix socket."),
			"ticket": schema.Text().Must().Help("The ticket that grants access to the socket."),
		}},
	}...)
}

// openTunnel begins the task that takes a guest from another cluster. It may use the
// storages that are named here, and no other.
func (p TunnelServer) openTunnel(ctx context.Context, c *method.Call) (any, error) {
	for _, id := range schema.SplitList(c.Values["storages"]) {
		if err := CheckStorage(c, p.Storages, p.Kind, id); err != nil {
			return nil, err
		}
	}
	for _, bridge := range schema.SplitList(c.Values["bridges"]) {
		if err := CheckBridge(c, p.Tree, bridge); err != nil {
			return nil, err
		}
	}
	f, err := task.Asking{Tree: p.Tree, Node: p.Node}.Begin(ctx, task.Request{
		Type: guestkit.TaskType(p.Kind, "tunnel"), ID: c.Values["vmid"], User: c.Caller.String(),
		Params: map[string]string{KeyCaller: c.Caller.String(), KeyStorages: c.Values["storages"], KeyBridges: c.Values["bridges"]},
	}, KeySocket)
	if err != nil {
		return nil, err
	}
	socket := f.Request.Params[KeySocket]
	ticket, err := p.Keys.TunnelTicket(c.Caller.String(), socket)
	if err != nil {
		return nil, err
	}
	return map[string]string{"upid": f.Name, "socket": socket, "ticket": ticket}, nil
}

// CheckStorage refuses a storage on which a caller cannot put the volumes of an incoming guest.
func CheckStorage(c *method.Call, storages storage.Catalog, kind layout.Kind, id string) error {
	if err := c.May(method.Need{Path: "/storage/" + id, Privileges: []string{"Datastore.AllocateSpace"}}); err != nil {
		return err
	}
	s, _, err := storages.Find(id)
	if err != nil {
		return err
	}
	return s.Keeps(job.Content(kind))
}

// CheckBridge refuses a bridge of this node to which a caller cannot connect an incoming guest.
func CheckBridge(c *method.Call, tree pvefs.Tree, bridge string) error {
	need, err := privilege.UseOfBridge(tree, bridge)
	if err == nil {
		err = c.May(need)
	}
	if err != nil {
		return err
	}
	if _, err := net.InterfaceByName(bridge); err != nil {
		return fmt.Errorf("bridge '%s' does not exist", bridge)
	}
	return nil
}

// joinTunnel connects another cluster with a socket of a migration. The ticket says
// which one: it was made by whoever listens there.
func (p TunnelServer) joinTunnel(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	socket := c.Values["socket"]
	if err := p.Keys.VerifyTunnelTicket(c.Values["ticket"], c.Caller.String(), socket); err != nil {
		return &method.Refusal{Status: http.StatusForbidden, Text: err.Error()}
	}
	vmid := c.Values["vmid"]
	name := filepath.Base(socket)
	if filepath.Dir(socket) != filepath.Clean(p.Guests) || !strings.HasPrefix(name, vmid+".") && !strings.HasPrefix(name, vmid+"_") {
		return &method.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("'%s' is not a migration socket of %s %s", socket, guestkit.Noun(p.Kind), vmid)}
	}
	local, err := (&net.Dialer{}).DialContext(r.Context(), "unix", socket)
	if err != nil {
		return err
	}
	defer local.Close()
	conn, err := websocket.Accept(r.Context(), w, r)
	if err != nil {
		p.Log.Info("remote migration connection refused", "vmid", vmid, "err", err)
		return nil // it was told
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { local.Close() })()
	if err := tunnel.Join(conn, local); err != nil {
		p.Log.Debug("remote migration connection", "vmid", vmid, "path", socket, "err", err)
	}
	return nil
}
