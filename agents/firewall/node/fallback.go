package node

import (
	"context"
	"path/filepath"
	"time"

	"etcpve/agents/firewall"
	"etcpve/agents/kit/audit"
	"etcpve/cfs/format/clusterlog"
	fw "etcpve/cfs/format/firewall"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

const fellBackMessage = "the node lost quorum with these rules and went back to the last ones that worked; " +
	"save a corrected cluster.fw or host.fw, or run 'pve-firewall restart' to try again"

// A version is the content of the files that decide a node's own traffic.
type version struct {
	Cluster, Host string
	Enabled       bool
}

func versionOf(in firewall.Input) (v version) {
	if in.Cluster != nil {
		v.Cluster, v.Enabled = in.Cluster.String(), in.Cluster.Enabled("enable", false)
	}
	if in.Host != nil {
		v.Host = in.Host.String()
	}
	return v
}

// A Fallback keeps the rules with which a node last had quorum. Without quorum no file can be
// saved, so the node has to leave rules that cost it the quorum by itself.
type Fallback struct {
	Dir string // outlasts a boot
}

// fallbackFormat is the number of the format of fallback.json.
const fallbackFormat = 1

// trials are what a Fallback keeps.
type trials struct {
	Good     *version `json:"good,omitempty"`     // with which the node had quorum
	Rejected *version `json:"rejected,omitempty"` // with which it lost it

	// Doubtful is set if going back did not bring the quorum back soon, so Rejected gets another
	// try. Retried is the version that has had it.
	Doubtful bool     `json:"doubtful,omitempty"`
	Retried  *version `json:"retried,omitempty"`
}

func (f Fallback) path() string { return filepath.Join(f.Dir, "fallback.json") }

// load returns nothing if the file cannot be read: then no good rules are known.
func (f Fallback) load() trials {
	t, _, _ := statefile.LoadOrZero[trials](f.path(), fallbackFormat)
	return t
}

func (f Fallback) save(t trials) error { return statefile.Save(f.path(), fallbackFormat, t) }

// Retry has the rules tried again that the node has left.
func (f Fallback) Retry() error {
	if t := f.load(); t.Rejected != nil {
		return f.save(trials{Good: t.Good})
	}
	return nil
}

// replace returns the input with the last good files, if those that it has cost the quorum. If the
// firewall was off then, it is off for the node only: guests keep their filters.
func (f Fallback) replace(in firewall.Input, asked version) (_ firewall.Input, replaced bool) {
	t := f.load()
	if t.Good == nil || !is(t.Rejected, asked) {
		return in, false
	}
	host := "[OPTIONS]\nenable: 0\n"
	if t.Good.Enabled {
		in.Cluster, host = fw.Parse(fw.Cluster, "the last good "+layout.ClusterFirewall, t.Good.Cluster), t.Good.Host
	}
	in.Host = fw.Parse(fw.Host, "the last good host.fw", host)
	return in, true
}

func is(v *version, other version) bool { return v != nil && *v == other }

// The times by which a loss of quorum is put down to new rules.
const (
	probation = 30 * time.Second // rules are good after this long with quorum
	tolerance = 5 * time.Second  // an election takes less
	recovery  = 30 * time.Second // quorum that returns later was not lost by the rules
	settled   = 10 * time.Second // with quorum, before doubtful rules get their second try
	glance    = 500 * time.Millisecond
)

// A guard decides from the quorum over time which rules are good.
type guard struct {
	asked   version
	quorate bool
	since   time.Time // when either changed, or the node went back or tried again
}

// step returns what is known after a look at the quorum while the files ask for a version.
func (g *guard) step(t trials, asked version, quorate bool, now time.Time) trials {
	if g.since.IsZero() || g.asked != asked || g.quorate != quorate {
		*g = guard{asked, quorate, now}
	}
	lasted := now.Sub(g.since)
	switch {
	case is(t.Rejected, asked):
		if !quorate && lasted >= recovery && !is(t.Retried, asked) {
			t.Doubtful = true
		} else if quorate && t.Doubtful && lasted >= settled {
			t, g.since = trials{Good: t.Good, Retried: t.Rejected}, now
		}
	case is(t.Good, asked):
		t = trials{Good: t.Good}
	case quorate && (lasted >= probation || t.Good == nil || !asked.Enabled):
		t = trials{Good: &asked}
	case !quorate && lasted >= tolerance && t.Good != nil && asked.Enabled:
		t.Rejected, t.Doubtful, g.since = &asked, false, now
	}
	return t
}

// guardQuorum takes the node back to its last good rules when new ones cost it the quorum, until
// ctx ends. It looks at the quorum only while the rules in force are not known to be good.
func (a *Agent) guardQuorum(ctx context.Context) {
	var g guard
	var good *version
	unreported := false
	tick := time.NewTicker(glance)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		a.mu.Lock()
		asked := a.inForce
		a.mu.Unlock()
		if asked == nil || is(good, *asked) {
			g = guard{}
			continue
		}
		m, err := view.Of(a.Tree).Members()
		if err != nil { // the file system is not there, which says nothing of the rules
			continue
		}
		before, quorate := a.Fallback.load(), m.Quorate || !m.Cluster
		after := g.step(before, *asked, quorate, time.Now())
		if err := a.keep(before, after); err != nil {
			a.Log.Warn("cannot save the last good rules", "path", a.Fallback.path(), "err", err)
			continue
		}
		if good = after.Good; after.Rejected != nil {
			good = nil
		}
		if unreported = unreported || is(after.Rejected, *asked) && !is(before.Rejected, *asked); unreported && quorate {
			audit.Log(a.Tree, "pve-firewall", clusterlog.Warning, "root@pam", fellBackMessage)
			unreported = false
		}
	}
}

// keep stores what has changed, and has the loop apply other rules if that follows.
func (a *Agent) keep(before, after trials) error {
	if before == after {
		return nil
	}
	if err := a.Fallback.save(after); err != nil {
		return err
	}
	if before.Rejected != after.Rejected {
		if after.Rejected != nil {
			a.Log.Warn(fellBackMessage)
		}
		a.runAgain()
	}
	return nil
}
