package lrm

import "etcpve/agents/ha"

// SetStopped tells the LRM whether an operator has stopped pve-ha-lrm. It is called before the first step,
// and then every second.
//
// A stopped LRM has its services frozen, and then gives up its watchdog and lock, as for a restart. But it
// does not end: its status keeps naming the guests that run without a watchdog, and it still shuts them
// down with the node.
func (l *LRM) SetStopped(isStopped bool) {
	if isStopped == l.isStopped || l.ending.asked {
		return
	}
	l.isStopped = isStopped
	if isStopped {
		l.Log.Info("pve-ha-lrm was stopped, freeze all services")
	} else {
		l.Log.Info("pve-ha-lrm was started again")
	}
	if !l.look() {
		l.mode = l.wantedMode()
	}
	l.Step()
}

func (l *LRM) hasFrozenService() bool {
	for _, s := range l.seen.Services {
		if s.Node == l.Node && s.State == ha.Freeze {
			return true
		}
	}
	return false
}
