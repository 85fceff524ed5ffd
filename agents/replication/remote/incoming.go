package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/guest/move"
	"etcpve/agents/guest/remote"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/websocket"
	"etcpve/agents/replication"
	"etcpve/agents/replication/protocol"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// incomingPath is where the API serves the source clusters of standbys.
const incomingPath = "/etcpve/replication/incoming"

const pairPattern = `[A-Z2-7]{26}`

var pairID = lazyregexp.New("^" + pairPattern + "$")

// roleFor returns what this cluster has of a pair under a VMID. It refuses the guests of other pairs and of none.
func (n Node) roleFor(vmid uint32, id string) (role, error) {
	v := view.Of(n.Tree)
	if members, err := v.Members(); err != nil {
		return "", err
	} else if members.Cluster && !members.Quorate {
		return "", errors.New("the node has no quorum, so its files may be outdated")
	}
	g, found, err := v.Locate(vmid)
	if err != nil || !found {
		return absent, err
	}
	c, _, e1 := v.Guest(g)
	p, e2 := readPair(v, vmid)
	r, e3 := replica.Read(v, vmid)
	switch err := errors.Join(e1, e2, e3); {
	case err != nil:
		return "", err
	case p.ID == "" && isPlaceholder(c):
		return absent, nil
	case p.Former == id:
		return live, nil
	case p.ID != id || p.Source:
		return "", fmt.Errorf("guest %d exists, and is not the standby of this job; choose another target-vmid, or remove that guest", vmid)
	}
	return roleOf(r), nil
}

// isElsewhere reports whether another node has the guest of a call, and names it in the call.
func (n Node) isElsewhere(c *method.Call) (bool, error) {
	g, found, err := view.Of(n.Tree).Locate(vmidOf(c))
	c.Values["node"] = g.Node
	return found && g.Node != n.Name, err
}

// heardFile has the time at which the source cluster last reported a guest as live.
func (n Node) heardFile(vmid uint32) string {
	return filepath.Join(string(n.Turns), fmt.Sprintf("remote-%d.heard", vmid))
}

// tellRole answers the source cluster, and notes that it is alive.
func (n Node) tellRole(_ context.Context, c *method.Call) (any, error) {
	members, e1 := view.Of(n.Tree).Members()
	isElsewhere, e2 := n.isElsewhere(c)
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	if isElsewhere && members.Nodes[c.Values["node"]].Online {
		return nil, method.ErrElsewhere
	}
	own, err := n.roleFor(vmidOf(c), c.Values["pair"])
	if err != nil {
		return nil, err
	}
	if path := n.heardFile(vmidOf(c)); own == standby && role(c.Values["role"]) == live {
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("\n"), 0o600))
	} else {
		_ = os.Remove(path) // if there is one
	}
	answer := method.Record{"role": string(own)}
	if own == standby {
		answer.Put("fault", n.faultOfStandby(vmidOf(c)))
	}
	return answer, err
}

// faultOfStandby says why a standby of this cluster could not be started; "" if it could, or has no copy yet.
func (n Node) faultOfStandby(vmid uint32) string {
	v := view.Of(n.Tree)
	g, _, e1 := v.Locate(vmid)
	r, e2 := replica.Read(v, vmid)
	if err := cmp.Or(e1, e2); err != nil {
		return err.Error()
	}
	if g.Node != n.Name { // it would have answered
		return fmt.Sprintf("its node %s is offline", g.Node)
	}
	return r.Copies[g.Node].Fault()
}

// serveTunnel carries out one command of the source cluster.
func (n Node) serveTunnel(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	if isElsewhere, err := n.isElsewhere(c); isElsewhere || err != nil {
		return cmp.Or(err, method.ErrElsewhere)
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	socket, err := websocket.Accept(ctx, w, r)
	if err != nil {
		return nil // the caller has been told
	}
	defer socket.Close()
	v := &visit{conn: wrap(socket), call: c}
	if err := errors.Join(v.conn.SetReadDeadline(time.Now().Add(askWait)), v.conn.Receive(&v.command), v.conn.SetReadDeadline(time.Time{})); err != nil {
		return nil
	}
	err = v.serve(ctx, n)
	if err != nil {
		n.Logger.Warn("remote replication failed", "vmid", vmidOf(c), "user", c.Caller.String(), "err", err)
	}
	_ = v.reply(err) // the source notices a lost connection
	return nil
}

// A visit is one connection of the source cluster.
type visit struct {
	side
	command command
	conn    *tunnel.Conn
	call    *method.Call
	replied bool
}

// reply accepts or refuses the command, unless that is done.
func (v *visit) reply(err error) error {
	if v.replied {
		return nil
	}
	var r reply
	if v.replied = true; err != nil {
		r = reply{Error: err.Error(), Busy: errors.Is(err, replica.ErrBusy)}
	}
	return v.conn.Send(r)
}

func (v *visit) serve(ctx context.Context, n Node) error {
	c, vmid := v.command, vmidOf(v.call)
	if _, known := n.Kinds[c.Kind]; c.Protocol != protocolVersion || !known || !pairID.MatchString(c.Pair) {
		return fmt.Errorf("invalid command of remote replication protocol %d; both clusters need the same release", c.Protocol)
	}
	switch g, found, err := view.Of(n.Tree).Locate(vmid); {
	case err != nil:
		return err
	case found && g.Kind != c.Kind:
		return fmt.Errorf("guest %d is of another type", vmid)
	}
	v.side = n.side(c.Kind, vmid)
	v.user = v.call.Caller.String()
	if c.Name == cmdPull || c.Name == cmdRelease || c.Name == cmdYield {
		if err := v.call.May(method.On("/vms/{vmid}", "VM.Migrate")[0]); err != nil {
			return err
		}
		if err := v.resumeFormerPair(ctx); err != nil {
			return err
		}
	}
	switch c.Name {
	case cmdPush:
		return v.receive(ctx)
	case cmdPull:
		return v.ifRole(live, func() error { return v.sendRun(ctx) })
	}
	return v.exclusively(ctx, func() error { return v.switchRole(ctx) })
}

// resumeFormerPair lets the cluster from which the guest was taken over have it back, once the guest has no job of its own.
func (v *visit) resumeFormerPair(ctx context.Context) error {
	p, err := v.pair()
	if err != nil || p.Former != v.command.Pair {
		return err
	}
	jobs, e1 := replica.ReadRemoteJobs(view.Of(v.Tree))
	r, e2 := v.record()
	_, hasJob := jobs.ByVMID[v.VMID]
	switch err := errors.Join(e1, e2); {
	case err != nil:
		return err
	case r.IsStandby():
		return fmt.Errorf("%s has been failed over to a third cluster; fail back from there first", v.Name())
	case hasJob:
		return fmt.Errorf("%s now has a remote replication job of its own; remove that job first", v.Name())
	}
	return v.endPair(ctx)
}

// ifRole calls do if the guest is that of the caller's pair, and has a role.
func (v *visit) ifRole(want role, do func() error) error {
	own, err := v.node.roleFor(v.VMID, v.command.Pair)
	if err == nil && own != want {
		err = fmt.Errorf("%s has the role %s in this cluster, not %s", v.Name(), own, want)
	}
	if err != nil {
		return err
	}
	return do()
}

func (v *visit) switchRole(ctx context.Context) error {
	switch v.command.Name {
	case cmdPromote:
		return v.ifRole(standby, func() error {
			if err := v.promote(ctx, "planned failover", false); err != nil || !v.command.Start {
				return err
			}
			if err := v.start(ctx); err != nil {
				return fmt.Errorf("%s is live in this cluster, but has not started: %w", v.Name(), err)
			}
			return nil
		})
	case cmdRelease:
		timeout := time.Duration(min(max(v.command.Timeout, 0), 3600)) * time.Second
		return v.ifRole(live, func() error { return v.handOver(ctx, timeout, func() error { return v.send(ctx) }) })
	case cmdYield:
		return v.ifRole(live, func() error { return v.demote(ctx, true) })
	case cmdDestroy:
		v.user = "" // only root may skip the lock
		return v.ifRole(standby, func() error { return v.destroy(ctx) })
	}
	return fmt.Errorf("unknown command '%.20s'", v.command.Name)
}

// receive takes a run into the standby, which the first one creates.
func (v *visit) receive(ctx context.Context) error {
	config, e1 := remote.ParseIncoming(v.Kind, v.VMID, v.command.Config)
	storages, e2 := move.Mapping("target-storage", v.command.Storages)
	own, e3 := v.node.roleFor(v.VMID, v.command.Pair)
	if err := cmp.Or(e1, e2, e3); err != nil {
		return err
	}
	in := intake{side: v.side, call: v.call, config: config, firewall: v.command.Firewall, storage: func(o protocol.Offer) string { return storages(o.Storage) }}
	if _, _, err := in.checkConfig(nil); err != nil {
		return err
	}
	if own == absent {
		if err := v.create(ctx, v.command.Pair); err != nil {
			return err
		}
	}
	return v.ifRole(standby, func() error {
		if err := cmp.Or(v.endStaleRun(ctx), v.reply(nil)); err != nil {
			return err
		}
		if err := v.node.ReceiveRemote(ctx, v.conn, in.source()); err != nil {
			return err
		}
		return v.showLatest(ctx)
	})
}

// endStaleRun ends an earlier run, whose source may be gone, and fails while other work has the guest.
func (v *visit) endStaleRun(ctx context.Context) error {
	resume, err := v.node.Turns.Pause(ctx, v.VMID)
	if resume(); err == nil && v.node.Turns.IsBusy(v.VMID) {
		err = replica.ErrBusy
	}
	return err
}

// showLatest writes the files of the copy that a run has committed, unless the guest is being promoted.
func (v *visit) showLatest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockWait)
	defer cancel()
	unlock, err := v.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r, err := v.record()
	if err != nil || !r.IsStandby() || r.Copies[v.Node].Config == "" {
		return err
	}
	if err := v.showCopy(ctx, r.Copies[v.Node], true); err != nil {
		return err
	}
	if p, err := v.pair(); err != nil || !p.Diverged {
		return err
	}
	return v.updatePair(ctx, func(p *pair) { p.Diverged = false })
}

// sendRun sends the changes of the live guest, and gives way to other work on it.
func (v *visit) sendRun(ctx context.Context) error {
	ctx, release, err := v.node.TakeTurn(ctx, v.VMID)
	if err != nil {
		return err
	}
	defer release()
	return v.send(ctx)
}

func (v *visit) send(ctx context.Context) error {
	to := replication.RemoteTarget{Name: v.call.From, Connect: func(ctx context.Context) (*tunnel.Conn, error) {
		v.conn.Bind(ctx)
		return v.conn, v.reply(nil)
	}}
	run := runOf(v.Kind, replica.Job{VMID: v.VMID, Rate: v.command.Rate})
	run.Verifies = v.command.Verify
	_, err := v.node.SendRemote(ctx, run, to, time.Now().Unix(), func(string, ...any) {})
	return err
}

// runOf returns a job as package replication runs it.
func runOf(kind layout.Kind, j replica.Job) replication.Job {
	j.ID, j.Target = replica.RemoteJobID(j.VMID), replica.Remote
	return replication.Job{Job: j, Kind: kind}
}
