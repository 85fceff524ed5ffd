package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// Numbers that clients of SPICE are told.
const (
	spiceProxyPort = "3128"
	spicePort      = 61000 // of no meaning: the ticket says which VM it is
	spiceWait      = "+30" // seconds for all connections of a client
)

// openSPICE lets a client such as remote-viewer reach the SPICE server of a VM, by a proxy
// that any node runs. The answer is what the client's file has.
func (o Options) openSPICE(ctx context.Context, c *method.Call) (any, error) {
	vm, err := o.guest(c, layout.QEMU)
	if err != nil {
		return nil, err
	}
	vmid, _ := layout.ParseVMID(c.Values["vmid"]) // read above
	if _, err := os.Stat(cmdline.RunFile(o.Guests, vmid, "spice")); err != nil {
		return nil, fmt.Errorf("VM %d has no SPICE server: set its display (vga) to qxl and restart the VM", vmid)
	}
	if err := os.MkdirAll(o.Run, 0o700); err != nil {
		return nil, err
	}
	if err := statefile.WriteUnsynced(o.spiceUserFile(vmid), []byte(c.Caller.String()), 0o600); err != nil {
		return nil, err
	}
	password := rand.Text()
	if err := allow(ctx, cmdline.RunFile(o.Guests, vmid, "qmp"), "spice", password, spiceWait); err != nil {
		return nil, err
	}
	title := fmt.Sprintf("VM %d - %s", vmid, cmp.Or(vm.Get("name"), "VM "+c.Values["vmid"]))
	return o.viewerFile(c, title, password, 0)
}

// openSPICETerminal is the opener for clients of SPICE.
func (o Options) openSPICETerminal(ctx context.Context, c *method.Call, r task.Request) (method.Record, error) {
	password, title := rand.Text(), "Shell on '"+o.Node+"'"
	if c.Has("vmid") {
		title = "CT " + c.Values["vmid"]
	}
	r.Params[keyHash] = hashOf(password)
	begun, err := o.open(ctx, c, r)
	if err != nil {
		return nil, err
	}
	return o.viewerFile(c, title, password, begun["port"].(int))
}

// keyFileEscapes writes a value of the viewer's file. Newer versions of GLib drop a value that has
// an unknown escape sequence, such as the "\," of a subject.
var keyFileEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`)

// viewerFile is what a client needs to reach the terminal of a number, or with 0 a VM.
func (o Options) viewerFile(c *method.Call, title, password string, port int) (method.Record, error) {
	ticket, err := o.Who.SpiceTicket(access.SpiceServer{VMID: spiceOwner(c.Values["vmid"]), Node: o.Node, Port: port})
	if err != nil {
		return nil, err
	}
	authority, err := o.Tree.ReadFile("pve-root-ca.pem")
	if err != nil {
		return nil, err
	}
	subject, err := o.subject()
	if err != nil {
		return nil, err
	}
	return method.Record{
		"type": "spice", "title": title, "host": ticket, "tls-port": spicePort, "password": password,
		"proxy": "http://" + net.JoinHostPort(proxyHost(c, o.Node), spiceProxyPort), "host-subject": keyFileEscapes.Replace(subject), "ca": keyFileEscapes.Replace(string(authority)),
		"delete-this-file": 1, "secure-attention": "Ctrl+Alt+Ins", "toggle-fullscreen": "Shift+F11", "release-cursor": "Ctrl+Alt+R",
	}, nil
}

// proxyHost is the host by which whoever asks reaches a proxy.
func proxyHost(c *method.Call, node string) string {
	if asked := c.Values["proxy"]; asked != "" {
		return strings.Trim(asked, "[]")
	}
	if site, err := url.Parse(c.Site); err == nil && site.Hostname() != "" {
		return site.Hostname()
	}
	return node
}

// allow has a VM take a password for a while.
func allow(ctx context.Context, socket, protocol, password, until string) error {
	m, err := monitor.Dial(ctx, socket)
	if err != nil {
		return err
	}
	err = m.Run(ctx, "set_password", map[string]any{"protocol": protocol, "password": password}, nil)
	if err == nil {
		err = m.Run(ctx, "expire_password", map[string]any{"protocol": protocol, "time": until}, nil)
	}
	return errors.Join(err, m.Close())
}

// attributes of a certificate's subject as SPICE clients know them.
var attributes = map[string]string{"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU"}

// subject names this node as its certificate does: clients compare it, since the host that
// they are told is a ticket.
func (o Options) subject() (string, error) {
	text, err := o.Tree.ReadFile(o.certificate(".pem"))
	if err != nil {
		return "", err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return "", fmt.Errorf("%s: the file contains no PEM-encoded certificate", o.Tree.Path(o.certificate(".pem")))
	}
	is, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", err
	}
	var parts []string
	for _, a := range is.Subject.Names {
		if name := attributes[a.Type.String()]; name != "" {
			parts = append(parts, name+"="+strings.NewReplacer(`\`, `\\`, ",", `\,`).Replace(fmt.Sprint(a.Value)))
		}
	}
	return strings.Join(parts, ","), nil
}

// certificate is a file of the certificate that the cluster's authority gave this node.
func (o Options) certificate(ending string) string {
	return filepath.Join("nodes", o.Node, "pve-ssl"+ending)
}
