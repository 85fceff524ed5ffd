package node

import (
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/ha/fence"
	"etcpve/agents/ha/lrm"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/view"
)

// How long before the watchdog's deadline all guests are asked at once, whatever their order, and
// are killed. After the deadline the watchdog can no longer be disarmed.
const (
	askAllMargin = 30 * time.Second
	killMargin   = 3 * time.Second
)

// A halter shuts HA guests down through the node's run directory, in the reverse of their startup order.
type halter struct {
	agent  *Agent
	guests guests
	killAt map[string]time.Time // by service that was asked to shut down
}

// newHalter lets guests run again that an earlier process has halted, unless the node still goes down.
func (a *Agent) newHalter(g guests) lrm.Halter {
	if a.Boot == nil {
		return nil
	}
	h := halter{a, g, map[string]time.Time{}}
	if !h.NodeGoesDown() {
		if err := a.Boot.KeepManagedOff(nil); err != nil {
			g.log.Err("unable to end the shutdown of services - %v", err)
		}
	}
	return h
}

// NodeGoesDown reports whether the node has begun to shut down or reboot.
func (h halter) NodeGoesDown() bool {
	return h.agent.Boot.IsShuttingDown() && h.agent.reason(h.guests.ctx, host.System{}) != lrm.Restart
}

// Halt asks the guests whose turn it is to shut down, and kills those whose time is up.
func (h halter) Halt(sids []string) (err error) {
	timeLeft := time.Hour
	if heartbeat, _, isArmed := h.agent.ledger().Recall(string(fence.LRM)); isArmed {
		timeLeft = time.Until(heartbeat.Add(h.agent.of(fence.Patience)))
	}
	var off []uint32
	for _, group := range power.StopGroups(power.StartOrder(h.readConfigs(sids))) {
		isDown := true
		for _, s := range group {
			off = append(off, s.Config.VMID)
			if sid := resources.ID(s.Config.Kind, s.Config.VMID); h.guests.Running(sid) {
				isDown = false
				err = errors.Join(err, h.killIfOverdue(sid, s.Config, timeLeft))
			}
		}
		if !isDown && timeLeft > askAllMargin {
			break
		}
	}
	if err := h.agent.Boot.KeepManagedOff(off); err != nil { // they are killed in time all the same
		h.guests.log.Err("unable to ask services to shut down - %v", err)
	}
	return err
}

// killIfOverdue kills a guest shortly before the watchdog expires, or if its agent has not done so after its shutdown timeout.
func (h halter) killIfOverdue(sid string, c *guest.Config, timeLeft time.Duration) error {
	if h.killAt[sid].IsZero() {
		h.guests.log.Info("stopping service %s", sid)
		h.killAt[sid] = time.Now().Add(power.DownTime(c.Main.Get("startup")) + killWait)
	}
	overdue := time.Since(h.killAt[sid])
	if overdue > 0 || timeLeft < killMargin {
		h.guests.killAll([]string{sid})
	}
	if overdue > killWait {
		return fmt.Errorf("service '%s' still runs after it was killed", sid)
	}
	return nil
}

// readConfigs gives a guest whose file cannot be read the default order and timeout.
func (h halter) readConfigs(sids []string) (all []*guest.Config) {
	tree := view.Of(h.agent.Tree)
	for _, sid := range sids {
		at, err := guestOf(sid, h.agent.Node)
		if err != nil {
			continue
		}
		c, _, err := tree.Guest(at)
		if err != nil {
			c = guest.New(at.Kind, at.VMID)
		}
		all = append(all, c)
	}
	return all
}
