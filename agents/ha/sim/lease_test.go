package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/fixtures/long"
)

// maxDrift is by how much a clock may run fast or slow.
const maxDrift = 1.0 / 12

var storms = flag.Uint64("storms", 10000, "number of timed runs in the long test")

func TestNoGuestRunsTwiceWithAnyLease(t *testing.T) { checkTimedStorms(t, 60) }

func TestNoGuestRunsTwiceInTenThousandRuns(t *testing.T) {
	long.Test(t, "ha-lease")
	checkTimedStorms(t, *storms)
}

func checkTimedStorms(t *testing.T, runs uint64) {
	seen := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+runs; seed++ {
		problem, log := timedStorm(seed, defects{})
		if problem != "" {
			for _, r := range log {
				t.Log(r)
			}
			t.Fatalf("seed %d (run again with -seed %[1]d): %s", seed, problem)
		}
		for _, event := range stormEvents {
			seen[event] += count(log, event)
		}
	}
	t.Logf("%d runs with %v", runs, seen)
	for _, event := range stormEvents {
		if want := int(runs) / 2; seen[event] < want {
			t.Errorf("got %q %d times in %d runs, want at least %d", event, seen[event], runs, want)
		}
	}
	if recoveries := seen["recover service"]; recoveries < int(runs) {
		t.Errorf("got %d recoveries in %d runs, want more than one for each", recoveries, runs)
	}
}

// stormEvents begin the log lines of what the runs have to include.
var stormEvents = []string{"clock drift", "pause", "partition", "power cut", "crash", "ha-lease", "reset by its watchdog", "recover service",
	"not reset", "hand-over", "fails again", "pve-ha-lrm was stopped", "pve-ha-lrm was started", "pve-ha-crm was stopped"}

// TestTheStormsNoticeAMissingSafeguard tests the test.
func TestTheStormsNoticeAMissingSafeguard(t *testing.T) {
	for name, d := range map[string]defects{
		"devices are four seconds late":              {lateReset: 4 * time.Second},
		"a fenced node gets guests without its lock": {keepsFencedLocks: true, admitsAlways: true},
		"guests outlive a failed reset":              {trustsDevice: true},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(200) {
				if problem, _ := timedStorm(seed, d); problem != "" {
					t.Logf("seed %d: %s", seed, problem)
					return
				}
			}
			t.Error("no guest ran twice in 200 runs")
		})
	}
}

// In this run a migration ends while the target's LRM is paused between opening its watchdog and renewing its lock.
func TestNoGuestArrivesWhileTheWatchdogIsBeingArmed(t *testing.T) {
	if problem, _ := timedStorm(73644, defects{}); problem != "" {
		t.Error(problem)
	}
}

// TestAFencedNodeGetsGuestsOnlyWithItsLock: a master of an older release keeps the lock.
func TestAFencedNodeGetsGuestsOnlyWithItsLock(t *testing.T) {
	for _, keepsLock := range []bool{false, true} {
		w, _ := settledCluster(t, ha.MinLease)
		w.defects.keepsFencedLocks = keepsLock
		w.scenario.Rules = "node-affinity: home\n\tresources vm:102\n\tnodes node2\n"
		home := w.machines[1]
		home.cutPower()
		w.run(30 * time.Second)
		home.boot()
		if w.run(5 * time.Second); home.running["vm:102"] == keepsLock {
			t.Errorf("the master keeps the lock: %t; five seconds after the return the services are %v", keepsLock, w.Services())
		}
		home.Network = false
		if w.run(5 * time.Minute); w.problem+missing(w.Cluster) != "" {
			t.Errorf("the master keeps the lock: %t: %s %s", keepsLock, w.problem, missing(w.Cluster))
		}
	}
}

// TestAGuestThatRunsWithoutAWatchdogIsNotRecovered: a node starts its guest while HA is disarmed, waits for the
// lock of its last boot when HA is armed again, and is cut off.
func TestAGuestThatRunsWithoutAWatchdogIsNotRecovered(t *testing.T) {
	w, _ := settledCluster(t, ha.DefaultLease)
	m := w.machines[1]
	m.cutPower()
	w.commands = append(w.commands, "disarm-ha freeze")
	w.run(20 * time.Second)
	m.boot()
	if err := m.processes[1].Start("vm:102"); err != nil {
		t.Fatal(err)
	}
	w.commands = append(w.commands, "arm-ha")
	w.run(30 * time.Second)
	m.Network = false
	if w.run(5 * time.Minute); w.problem != "" || !w.scenario.Status.WaitsForOfflineNode("vm:102") {
		t.Fatalf("got %v, want vm:102 frozen; %s", w.Services(), w.problem)
	}
	m.Network = true
	if w.run(time.Minute); missing(w.Cluster) != "" {
		t.Fatalf("after the node's return, %s", missing(w.Cluster))
	}
	m.cutPower()
	if w.run(5 * time.Minute); missing(w.Cluster) != "" {
		t.Errorf("once the node has been armed and has failed, %s", missing(w.Cluster))
	}
}

// TestACutDuringDisarmingRunsNoGuestTwice cuts a node off at each call of its LRM, and arms HA again.
func TestACutDuringDisarmingRunsNoGuestTwice(t *testing.T) {
	for _, mode := range []string{"freeze", "ignore"} {
		for call := 1; call <= 30; call++ {
			w, _ := settledCluster(t, ha.DefaultLease)
			m := w.machines[1]
			m.processes[1].callsToPause, m.processes[1].pause = call, func() { m.Network = false }
			w.commands = append(w.commands, "disarm-ha "+mode)
			w.wake("crm")
			w.run(time.Minute)
			w.commands = append(w.commands, "arm-ha")
			if w.run(5 * time.Minute); w.problem != "" || m.Network {
				t.Errorf("mode %s, cut at call %d (it has happened: %t): %s", mode, call, !m.Network, w.problem)
			}
		}
	}
}

// TestAGuestThatIsStartedByHandJustBeforeACutIsNotRecovered: no status of its LRM names it.
func TestAGuestThatIsStartedByHandJustBeforeACutIsNotRecovered(t *testing.T) {
	w, _ := settledCluster(t, ha.DefaultLease)
	m := w.machines[1]
	w.commands = append(w.commands, "disarm-ha ignore")
	w.run(30 * time.Second)
	delete(m.running, "vm:102")
	w.run(30 * time.Second)
	m.running["vm:102"], m.Network = true, false
	w.commands = append(w.commands, "arm-ha")
	if w.run(5 * time.Minute); w.problem != "" || !w.scenario.Status.WaitsForOfflineNode("vm:102") {
		t.Errorf("got %v, want vm:102 frozen; %s", w.Services(), w.problem)
	}
}

func count(log []Record, prefix string) (n int) {
	for _, r := range log {
		if strings.HasPrefix(r.Text, prefix) {
			n++
		}
	}
	return n
}

// timedStorm runs one schedule of pauses, partitions, crashes, power cuts and changes of the lease on
// nodes whose clocks drift, and says which guest ran twice.
func timedStorm(seed uint64, d defects) (problem string, log []Record) {
	random := rand.New(rand.NewPCG(seed, 1))
	scenario := randomCluster(random)
	scenario.Settings.Lease = randomLease(random)
	w := newTimedCluster(scenario, func(r Record) { log = append(log, r) })
	w.defects = d
	w.defects.keepsFencedLocks = d.keepsFencedLocks || seed%3 == 0 // as a master of an older release does
	w.defects.ignoresStops = seed%4 == 1                           // likewise
	w.duringMigration = func(source, target *machine) {
		if fault := random.IntN(20); fault < 2 {
			[]*machine{source, target}[fault].fail(random, "fails during a migration")
		}
	}
	for _, m := range w.machines {
		m.rate = 1 + maxDrift*[]float64{-1, 1, 2*random.Float64() - 1}[random.IntN(3)]
		w.log(ha.Info, m.name, fmt.Sprintf("clock drift of %+.1f %%", 100*(m.rate-1)))
		m.deviceTimeout, m.refusesLeases, m.ignoresLeases = ha.DeviceTimeout+d.lateReset, random.IntN(10) == 0, random.IntN(10) == 0
		m.neverResets = random.IntN(4) == 0
		m.boot()
		w.run(randomDuration(random, 3*time.Second))
	}
	w.failTwice(random)
	operator := rand.New(rand.NewPCG(seed, 2))
	for range 20 {
		if seed%2 == 1 {
			w.switchManager(operator)
		}
		w.run(randomDuration(random, 25*time.Second))
		w.disturb(random)
	}
	w.run(time.Minute)
	return w.problem, log
}

// switchManager stops or starts an LRM or a CRM by hand.
func (w *timedCluster) switchManager(random *rand.Rand) {
	m, daemon := w.machines[random.IntN(len(w.machines))], []string{"lrm", "lrm", "crm"}[random.IntN(3)]
	m.stopped[daemon] = !m.stopped[daemon]
}

// fail cuts the power or the network of a machine.
func (m *machine) fail(random *rand.Rand, event string) {
	if m.Network = false; random.IntN(3) == 0 {
		m.cutPower()
	}
	m.world.log(ha.Info, m.name, fmt.Sprintf("%s; it has power: %t", event, m.Power))
}

// failTwice cuts the power of a guest's node, and starts it after the recovery. The guest is sent back,
// and the node fails again 5 to 120 seconds later.
func (w *timedCluster) failTwice(random *rand.Rand) {
	w.run(15 * time.Second)
	services := w.Services()
	s := services[random.IntN(len(services))]
	m := w.machines[slices.Index(w.names, s.Node)]
	awaitRecovery := func() {
		for i := 0; i < 40 && w.scenario.Resources[s.SID].Node == m.name; i++ {
			w.run(5 * time.Second)
		}
	}
	m.cutPower()
	awaitRecovery()
	m.boot()
	w.commands = append(w.commands, "migrate "+s.SID+" "+m.name)
	w.run(5*time.Second + randomDuration(random, 115*time.Second))
	m.fail(random, "fails again")
	awaitRecovery()
}

func randomLease(random *rand.Rand) ha.Lease {
	return []ha.Lease{ha.MinLease, ha.MinLease, ha.DefaultLease, ha.MinLease + ha.Lease(random.IntN(40))}[random.IntN(4)]
}

func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

// disturb repairs some nodes, and injects one fault.
func (w *timedCluster) disturb(random *rand.Rand) {
	for _, m := range w.machines {
		if random.IntN(3) == 0 {
			m.boot()
			m.Network = true
		}
	}
	m, other := w.machines[random.IntN(len(w.machines))], w.names[random.IntN(len(w.names))]
	note := func(format string, a ...any) { w.log(ha.Info, m.name, fmt.Sprintf(format, a...)) }
	switch fault := random.IntN(10); {
	case fault < 2:
		w.scenario.Settings.Lease = randomLease(random)
		note("ha-lease %d", w.scenario.Settings.Lease)
		w.run(randomDuration(random, 6*time.Second))
		w.pause(m, random, note)
	case !m.Power:
	case fault == 2:
		note("power cut")
		m.cutPower()
	case fault < 5:
		note("partition")
		m.Network = false
	case fault == 5:
		delay := randomDuration(random, 15*time.Second)
		note("crash of the HA process for %s", delay)
		m.killProcesses()
		m.startProcesses(delay)
	case fault == 6:
		services := w.Services()
		sid := services[random.IntN(len(services))].SID
		commands := []string{"relocate " + sid, "migrate " + sid, "migrate " + sid, "enable-node-maintenance", "disable-node-maintenance"}
		w.commands = append(w.commands, commands[random.IntN(len(commands))]+" "+other)
		w.wake("crm")
	default:
		w.pause(m, random, note)
	}
}

// pause stops a process in the middle of a step. Its node may lose the network as the pause begins or
// ends, and the reply to its next renewal may get lost.
func (w *timedCluster) pause(m *machine, random *rand.Rand, note func(string, ...any)) {
	if !m.Power {
		return
	}
	p := m.processes[random.IntN(len(m.processes))]
	length := randomDuration(random, []time.Duration{time.Second, 12 * time.Second, 65 * time.Second, 130 * time.Second}[random.IntN(4)])
	cut := random.IntN(4)
	p.losesReply, p.callsToPause = random.IntN(3) == 0, 1+random.IntN(12)
	p.pause = func() {
		note("pause of the %s for %s; partition as it begins: %t, as it ends: %t", p.daemon, length, cut == 0, cut == 1)
		m.Network = m.Network && cut != 0
		w.run(length)
		m.Network = m.Network && cut != 1
	}
}

// settledCluster has three nodes with one running guest each. The master is node1.
func settledCluster(t *testing.T, lease ha.Lease) (*timedCluster, *[]Record) {
	s := Scenario{Hardware: map[string]Hardware{}, Resources: map[string]ha.Resource{}, Settings: ha.DefaultSettings}
	s.Settings.Lease = lease
	for i := range 3 {
		r := ha.DefaultResource
		r.Node = fmt.Sprint("node", i+1)
		s.Hardware[r.Node], s.Resources[fmt.Sprint("vm:", 101+i)] = Hardware{Version: defaultVersion}, r
	}
	log := new([]Record)
	w := newTimedCluster(s, func(r Record) { *log = append(*log, r) })
	for _, m := range w.machines {
		m.boot()
	}
	if w.run(time.Minute + time.Millisecond); missing(w.Cluster) != "" || w.scenario.Status.Master != "node1" {
		t.Fatalf("master %q: %s", w.scenario.Status.Master, missing(w.Cluster))
	}
	return w, log
}

func TestRecoveryTakesOneLease(t *testing.T) {
	for _, c := range []struct {
		lease      ha.Lease
		victim     int
		wantWithin time.Duration
	}{{25, 0, 27}, {25, 1, 27}, {60, 0, 62}, {60, 1, 62}, {120, 1, 122}, {120, 0, 183}} {
		w, _ := settledCluster(t, c.lease)
		cut := w.now
		w.machines[c.victim].cutPower()
		for missing(w.Cluster) != "" && w.now-cut < 5*time.Minute {
			w.run(100 * time.Millisecond)
		}
		if got := w.now - cut; got > c.wantWithin*time.Second || got < time.Duration(c.lease-1)*time.Second {
			t.Errorf("lease %d, node%d: recovered after %s, want %d to %d seconds", c.lease, c.victim+1, got, c.lease-1, c.wantWithin)
		}
	}
}

func TestShortOutagesResetNoNode(t *testing.T) {
	w, log := settledCluster(t, ha.MinLease)
	for i := range 40 {
		m := w.machines[i%3]
		switch i % 4 {
		case 0:
			m.killProcesses()
			m.startProcesses(9 * time.Second)
		case 1:
			w.scenario.Settings.Lease = ha.MinLease + ha.DefaultLease - w.scenario.Settings.Lease
			fallthrough
		default:
			m.Network = false
			w.run(8 * time.Second)
			m.Network = true
		}
		w.run(12300 * time.Millisecond)
	}
	if resets, fences := count(*log, "reset by"), count(*log, "FENCE"); resets+fences > 0 || missing(w.Cluster) != "" {
		t.Errorf("%d resets, %d fencings; %s", resets, fences, missing(w.Cluster))
	}
}

// TestEventsAddNoWritesAtRest counts a renewal and a status for each round of the master and of the three LRMs.
func TestEventsAddNoWritesAtRest(t *testing.T) {
	w, _ := settledCluster(t, 0)
	before := w.writes
	w.run(10 * time.Minute)
	if got, want := w.writes-before, 2*(60+3*120); got != want {
		t.Errorf("got %d writes in ten minutes, want %d", got, want)
	}
}

func TestACommandDoesNotWaitForARound(t *testing.T) {
	w, _ := settledCluster(t, 0)
	w.commands = append(w.commands, "relocate vm:101 node2")
	w.wake("crm")
	if w.run(2 * time.Second); !w.nodes["node2"].running["vm:101"] {
		t.Errorf("after two seconds the services are %v, want vm:101 running on node2", w.Services())
	}
}

func TestANodeThatRefusesTheLeaseKeepsTheDefault(t *testing.T) {
	w, log := settledCluster(t, ha.MinLease)
	slow := w.machines[1]
	slow.refusesLeases = true
	w.run(time.Minute)
	v, _ := w.machines[0].processes[0].View()
	_, out := crm.Succeed(v.Status, v.Settings, func(ha.Level, string) {}).Round(v, w.machines[0].processes[0])
	if !slices.Equal(out.SlowNodes, []string{"node2"}) || count(*log, "lock 'ha_agent_node2_lock' cannot have a lease") != 1 {
		t.Errorf("the master reports %q, want node2, which logs the reason once", out.SlowNodes)
	}
	slow.Network = false
	w.run(50 * time.Second)
	slow.Network = true
	if w.run(time.Minute); !slow.running["vm:102"] || count(*log, "FENCE") > 0 {
		t.Error("node2 was fenced after 50 seconds without quorum, want it to have the default 60")
	}
}
