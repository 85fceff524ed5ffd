package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"etcpve/agents/guest/remote"
	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/websocket"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A role is what a cluster has of a pair.
type role string

const (
	absent  role = "absent"
	standby role = "standby"
	live    role = "live"
)

func roleOf(r replica.Record) role {
	if r.IsStandby() {
		return standby
	}
	return live
}

// Each connection carries one command of the source cluster, and the reply. A run may follow.
const (
	cmdPush    = "push"    // the source sends a run
	cmdPull    = "pull"    // the other cluster sends a run
	cmdPromote = "promote" // the source has become a standby
	cmdRelease = "release" // the other cluster stops the guest, sends a last run, and becomes a standby
	cmdYield   = "yield"   // it becomes a standby without a run, and keeps its volumes
	cmdDestroy = "destroy" // it destroys the standby
)

// protocolVersion is the version of these messages.
const protocolVersion = 1

type command struct {
	Protocol int
	Name     string
	Pair     string
	Kind     layout.Kind

	Config, Firewall, Storages string `json:",omitempty"` // push

	Rate    string `json:",omitempty"` // pull: MB/s
	Verify  bool   `json:",omitempty"` // pull: compare all blocks
	Start   bool   `json:",omitempty"` // promote
	Timeout int    `json:",omitempty"` // release: seconds for the shutdown
}

type reply struct {
	Error string `json:",omitempty"`
	Busy  bool   `json:",omitempty"` // the command can be repeated soon
}

// wrap makes a WebSocket carry messages and streams.
func wrap(conn *websocket.Conn) *tunnel.Conn { return tunnel.Over(abrupt{conn}, replica.Remote) }

// An abrupt connection does not wait for the other end when it is closed.
type abrupt struct{ *websocket.Conn }

func (c abrupt) Close() error { return c.Break() }

// endpointSuffix ends the names of the files that say how another cluster is reached.
const endpointSuffix = ".remote"

func endpointPath(name string) string { return replica.Dir + "/" + name + endpointSuffix }

// readEndpoint never puts the file's content into an error, because it has the token's secret.
func readEndpoint(v *view.View, name string) (schema.Values, error) {
	text, err := v.Text(endpointPath(name))
	if err != nil {
		return nil, err
	}
	if text == "" {
		return nil, fmt.Errorf("remote '%s' does not exist; create it with 'pvesr remote add'", name)
	}
	at, err := schema.KeysOf("proxmox-remote").Parse(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")))
	if err != nil {
		return nil, fmt.Errorf("%s:1: expected host=HOST,apitoken=PVEAPIToken=USER@REALM!NAME=SECRET, and optionally fingerprint and port", endpointPath(name))
	}
	return at, nil
}

// A peer is the other cluster, as the source of a job reaches it.
type peer struct {
	*endpoint.Client
	job  replica.RemoteJob
	host string
	pair string
	kind layout.Kind

	verifies bool // a push compares all blocks
}

// peer returns the other cluster of a job. The caller closes it.
func (s side) peer(j replica.RemoteJob) (peer, error) {
	at, e1 := readEndpoint(view.Of(s.Tree), j.Cluster)
	p, e2 := s.pair()
	if err := errors.Join(e1, e2); err != nil {
		return peer{}, err
	}
	if !p.Source {
		return peer{}, fmt.Errorf("the remote replication job of %s has not run yet", s.Name())
	}
	return peer{Client: remote.NewClient(at), job: j, host: at["host"], pair: p.ID, kind: s.Kind}, nil
}

func (p peer) path(end string) string {
	return fmt.Sprintf("%s/%d/%s", strings.TrimPrefix(incomingPath, "/"), p.job.TargetVMID, end)
}

func (p peer) wrapError(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the query
	}
	if err != nil {
		err = fmt.Errorf("cluster '%s': %w", p.job.Cluster, err)
	}
	return err
}

// askWait is how long the other cluster may take to tell its role, or to accept a connection.
const askWait = 10 * time.Second

// askRole tells the other cluster this one's role, and returns that cluster's.
func (p peer) askRole(ctx context.Context, own role) (role, error) {
	answer, err := p.askState(ctx, own)
	return answer.Role, err
}

// A peerState is what the other cluster says of its side of a pair.
type peerState struct {
	Role  role
	Fault string // why its standby could not be started; an older release names none
}

func (p peer) askState(ctx context.Context, own role) (answer peerState, _ error) {
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	err := p.Ask(ctx, http.MethodGet, p.path("role")+"?"+url.Values{"pair": {p.pair}, "role": {string(own)}}.Encode(), nil, &answer)
	if err == nil && answer.Role != absent && answer.Role != standby && answer.Role != live {
		err = fmt.Errorf("it reports the unknown role '%.20s'", answer.Role)
	}
	answer.Fault = fmt.Sprintf("%.200s", strings.Join(strings.Fields(answer.Fault), " "))
	return answer, p.wrapError(err)
}

// replyWait is how long the other cluster may work on a command, besides a shutdown.
const replyWait = 5 * time.Minute

// open sends a command, and returns the connection once it is accepted. The connection ends with ctx.
func (p peer) open(ctx context.Context, c command) (*tunnel.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	late := time.AfterFunc(askWait, cancel)
	socket, err := p.Connect(ctx, p.path("tunnel"), nil)
	if late.Stop(); err != nil {
		cancel()
		return nil, p.wrapError(err)
	}
	conn := wrap(socket)
	c.Protocol, c.Pair, c.Kind = protocolVersion, p.pair, p.kind
	var r reply
	err = errors.Join(conn.SetDeadline(time.Now().Add(replyWait+time.Duration(c.Timeout)*time.Second)), conn.Send(c))
	if err == nil {
		err = errors.Join(conn.Receive(&r), conn.SetDeadline(time.Time{}))
	}
	switch {
	case err == nil && r.Busy:
		err = replica.ErrBusy
	case err == nil && r.Error != "":
		err = errors.New(r.Error)
	}
	if err != nil {
		cancel()
		return nil, p.wrapError(err)
	}
	return conn, nil
}

// do has the other cluster carry out a command without a run.
func (p peer) do(ctx context.Context, c command) error {
	conn, err := p.open(ctx, c)
	if err == nil {
		conn.Close()
	}
	return err
}

// A countingConn counts the bytes that one reader takes from it.
type countingConn struct {
	net.Conn
	read int64
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read += int64(n)
	return n, err
}
