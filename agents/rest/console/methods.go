package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/websocket"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Table returns all methods.
func (o Options) Table() []method.Method {
	o.origins = &sync.Map{}
	const vm, container, node = " /nodes/{node}/qemu/{vmid}", " /nodes/{node}/lxc/{vmid}", " /nodes/{node}"
	guest, host := method.On("/vms/{vmid}", "VM.Console"), method.On("/nodes/{node}", "Sys.Console")
	joining := schema.Keys{
		"port":      schema.Integer().Min(firstPort).Max(lastPort).Must().Help("The port number that was returned when the console was opened."),
		"vncticket": schema.Text().Long(512).Must().Help("The console ticket that was returned when the console was opened."),
	}
	shell := schema.Keys{
		"cmd":      schema.Choice("ceph_install", "login", "upgrade").Else("login").Help("The command to run in the node's shell."),
		"cmd-opts": schema.Text().Else("").Needs("cmd").Help("Accepted for compatibility; has no effect."),
	}
	websocket := schema.Bool().Help("Accepted for compatibility; consoles always use a WebSocket.")
	vnc := schema.Keys{
		"width":     schema.Integer().Min(16).Max(maxWidth).Help("Width of the screen in pixels."),
		"height":    schema.Integer().Min(16).Max(maxHeight).Help("Height of the screen in pixels."),
		"websocket": websocket,
	}
	spice := schema.Keys{"proxy": schema.Named("address").Help("The host that the SPICE client connects to as its proxy. Any node of the cluster works.")}
	return method.Table(schema.Keys{"vmid": method.VMID().Must()}, []method.Method{
		{At: "POST" + vm + "/vncproxy", Text: "Open a VNC console for a VM's display, for use in a browser.", Needs: guest, OnNode: true, Do: o.openScreen, Keys: schema.Keys{
			"websocket":         websocket,
			"generate-password": schema.Bool().Else(0).Help("Generate a separate VNC password instead of using the start of the ticket."),
		}},
		{At: "POST" + vm + "/termproxy", Text: "Open a serial console of a VM, for a terminal in a browser.", Needs: guest, OnNode: true, Do: o.openLine, Keys: schema.Keys{
			"serial": schema.Choice("serial0", "serial1", "serial2", "serial3").Help("The serial port to open, if the VM's display is not a serial port."),
		}},
		{At: "POST" + vm + "/spiceproxy", Text: "Open a SPICE console for a VM's display, for a client such as remote-viewer.", Needs: guest, OnNode: true, Do: o.openSPICE, Keys: spice},
		{At: "GET" + vm + "/vncwebsocket", Text: "Connect to an opened VM console over a WebSocket.", Needs: guest, OnNode: true, Upgrade: o.enter, Keys: joining},
		{At: "POST" + container + "/termproxy", Text: "Open a container's console, for a terminal in a browser.", Needs: guest, OnNode: true, Do: o.openContainer("termproxy", o.open)},
		{At: "POST" + container + "/vncproxy", Text: "Open a container's console, for a VNC client in a browser.", Needs: guest, OnNode: true, Do: o.openContainer("vncproxy", o.openVNC), Keys: vnc},
		{At: "POST" + container + "/spiceproxy", Text: "Open a container's console, for a SPICE client.", Needs: guest, OnNode: true, Do: o.openContainer("spiceproxy", o.openSPICETerminal), Keys: spice},
		{At: "GET" + container + "/vncwebsocket", Text: "Connect to an opened container console over a WebSocket.", Needs: guest, OnNode: true, Upgrade: o.enter, Keys: joining},
		{At: "POST" + node + "/termproxy", Text: "Open a shell on a node, for a terminal in a browser.", Needs: host, OnNode: true, Do: o.openShell("termproxy", o.open), Keys: shell},
		{At: "POST" + node + "/vncshell", Text: "Open a shell on a node, for a VNC client in a browser.", Needs: host, OnNode: true, Do: o.openShell("vncshell", o.openVNC), Keys: shell.With(vnc)},
		{At: "POST" + node + "/spiceshell", Text: "Open a shell on a node, for a SPICE client.", Needs: host, OnNode: true, Do: o.openShell("spiceshell", o.openSPICETerminal), Keys: shell.With(spice)},
		{At: "GET" + node + "/vncwebsocket", Text: "Connect to an opened node shell over a WebSocket.", Needs: host, OnNode: true, Upgrade: o.enter, Keys: joining},
	}...)
}

// An opener begins the task of a console, and returns what its kind of client needs to connect.
type opener func(context.Context, *method.Call, task.Request) (method.Record, error)

// pathOf is the guest or node that a call is about, as in access control lists.
func (o Options) pathOf(c *method.Call) string {
	if c.Has("vmid") {
		return "/vms/" + c.Values["vmid"]
	}
	return "/nodes/" + o.Node
}

// open is the opener for clients with a websocket.
func (o Options) open(ctx context.Context, c *method.Call, r task.Request) (method.Record, error) {
	path := o.pathOf(c)
	r.ID, r.User, r.Params[keyPath] = c.Values["vmid"], c.Caller.String(), path
	f, err := task.Asking{Tree: o.Tree, Node: o.Node}.Begin(ctx, r, keyPort)
	if err != nil {
		return nil, err
	}
	port := f.Request.Params[keyPort]
	ticket, err := o.Who.BoundTicket(binding(c.Caller, path, port))
	if err != nil {
		return nil, err
	}
	o.origins.Delete(ticket) // a console that has ended within this second had the same one
	if c.Origin != "" {
		o.origins.Store(ticket, c.Origin)
		time.AfterFunc(connectWait, func() { o.origins.Delete(ticket) })
	}
	number, err := strconv.Atoi(port)
	return method.Record{"user": r.User, "ticket": ticket, "port": number, "upid": f.Name}, err
}

// password is what VNC can compare: eight characters.
const password = 8

func (o Options) openScreen(ctx context.Context, c *method.Call) (any, error) {
	vm, err := o.guest(c, layout.QEMU)
	if err != nil {
		return nil, err
	}
	return o.openVNC(ctx, c, task.Request{Type: "vncproxy", Params: map[string]string{keySerial: serialDisplay(vm)}})
}

// serialDisplay is the serial port that a VM has instead of a display, "" if none.
func serialDisplay(vm *guest.Section) string {
	if kind, _, _ := strings.Cut(strings.TrimPrefix(vm.Get("vga"), "type="), ","); strings.HasPrefix(kind, "serial") {
		return kind
	}
	return ""
}

// openVNC is the opener for clients of VNC.
func (o Options) openVNC(ctx context.Context, c *method.Call, r task.Request) (method.Record, error) {
	r.Params[keyWidth], r.Params[keyHeight] = c.Values["width"], c.Values["height"]
	// Clients that are given no password take the ticket, which begins the same always: who
	// may connect was judged before that.
	r.Params[keyPassword] = fmt.Sprintf("%s:%08X", access.Console, time.Now().Unix())[:password]
	own := ""
	if c.Bool("generate-password") {
		own = rand.Text()[:password]
		r.Params[keyPassword] = own
	}
	answer, err := o.open(ctx, c, r)
	if err != nil {
		return nil, err
	}
	answer.Put("password", own)
	certificate, err := o.Tree.ReadFile("pve-root-ca.pem")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	answer["cert"] = string(certificate)
	return answer, nil
}

func (o Options) openLine(ctx context.Context, c *method.Call) (any, error) {
	vm, err := o.guest(c, layout.QEMU)
	if err != nil {
		return nil, err
	}
	serial := cmp.Or(c.Values["serial"], serialDisplay(vm), "serial0")
	if vm.Get(serial) != "socket" {
		return nil, fmt.Errorf("%s is not set to socket in the configuration of VM %s: a terminal needs a serial socket", serial, c.Values["vmid"])
	}
	return o.open(ctx, c, task.Request{Type: "termproxy", Params: map[string]string{keySerial: serial}})
}

func (o Options) openContainer(kind string, open opener) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		container, err := o.guest(c, layout.LXC)
		if err != nil {
			return nil, err
		}
		return open(ctx, c, task.Request{Type: kind, Params: map[string]string{keyMode: cmp.Or(container.Get("cmode"), "tty")}})
	}
}

// guest reads the settings of a guest of this node.
func (o Options) guest(c *method.Call, kind layout.Kind) (*guest.Section, error) {
	vmid, ok := layout.ParseVMID(c.Values["vmid"])
	if !ok {
		return nil, method.BadParameter(map[string]string{"vmid": "no VMID"})
	}
	g := layout.Guest{VMID: vmid, Node: o.Node, Kind: kind}
	text, err := o.Tree.ReadFile(g.Path())
	if errors.Is(err, os.ErrNotExist) {
		return nil, &method.Refusal{Status: http.StatusInternalServerError, Text: fmt.Sprintf("Configuration file '%s' does not exist", g.Path())}
	}
	if err != nil {
		return nil, err
	}
	settings, _ := view.Of(o.Tree).ParseGuest(kind, vmid, string(text))
	return settings.Main, nil
}

func (o Options) openShell(kind string, open opener) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		command := c.Values["cmd"]
		if command == "ceph_install" {
			return nil, method.BadParameter(map[string]string{"cmd": "Ceph is not installed in a console; use POST /etcpve/nodes/{node}/ceph/install, or run 'pveceph install'"})
		}
		if command == "upgrade" && !c.Root() {
			return nil, &method.Refusal{Status: http.StatusForbidden, Text: "Permission check failed (user != root@pam)"}
		}
		if command == "upgrade" {
			if err := o.ensureUpgrade(ctx, c.Caller.String()); err != nil {
				return nil, err
			}
		}
		return open(ctx, c, task.Request{Type: kind, Params: map[string]string{keyCommand: command}})
	}
}

// allowedOrigin returns the origin, besides the request's host, from which a console may be entered.
// Programs may name any origin, because some WebSocket libraries make one up, which is not Host behind a proxy.
func (o Options) allowedOrigin(r *http.Request, c *method.Call) string {
	if opener, ok := o.origins.Load(c.Values["vncticket"]); ok {
		return opener.(string)
	}
	if isProgram(r.Header) {
		return r.Header.Get("Origin")
	}
	return c.Origin
}

// isProgram reports whether no web page can have sent a WebSocket's request. A page can neither add a
// header to it, nor remove the browser's name or the "Pragma: no-cache" that the Fetch standard requires.
// Any name counts as a browser's: users can change it, and Python's websocket-client, which makes up an origin, sends none.
func isProgram(h http.Header) bool {
	hasAddedHeader := strings.HasPrefix(h.Get("Authorization"), "PVE") || h.Get("CSRFPreventionToken") != ""
	hasBrowserHeader := h.Get("User-Agent") != "" || h.Get("Pragma") != "" || h.Get("Sec-Fetch-Site") != ""
	return hasAddedHeader || !hasBrowserHeader
}

// enter connects a caller who has the ticket for a console with it.
func (o Options) enter(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	of := o.pathOf(c)
	if err := o.Who.VerifyBoundTicket(c.Values["vncticket"], binding(c.Caller, of, c.Values["port"])); err != nil {
		return &method.Refusal{Status: http.StatusUnauthorized, Text: "permission denied - invalid PVEVNC ticket"}
	}
	port, err := strconv.Atoi(c.Values["port"])
	if err != nil {
		return err
	}
	local, err := (&net.Dialer{}).DialContext(r.Context(), "unix", o.socket(webOwner(c.Caller.String(), of), port))
	if err != nil {
		return fmt.Errorf("the console on port %d has ended", port)
	}
	defer local.Close()
	conn, err := websocket.AcceptConsole(r.Context(), w, r, o.allowedOrigin(r, c))
	if err != nil {
		o.Log.Info("console refused", "from", r.RemoteAddr, "err", err)
		return nil // it was told
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { local.Close() })()
	if err := tunnel.Join(conn, local); err != nil {
		o.Log.Debug("console ended", "from", r.RemoteAddr, "err", err)
	}
	return nil
}
