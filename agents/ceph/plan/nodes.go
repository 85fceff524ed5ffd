package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/osddisk"
	"etcpve/agents/ceph/placement"
	"etcpve/agents/ceph/safety"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
)

func (p *planner) planNodes() {
	if n, ok := p.Config.Node(p.Node); ok {
		p.report(cephcluster.TypeNode, n.Name, func() {
			p.planMachine(n)
			p.planLocalServices(n)
		})
	} else {
		p.report(cephcluster.TypeNode, p.Node, func() { p.planMachine(cephcluster.Node{Name: p.Node}) })
		if last := len(p.Items) - 1; p.Items[last].State == cephcluster.Applied {
			p.Items = p.Items[:last]
		}
	}
	for _, n := range p.Config.Nodes {
		if n.Name != p.Node && p.answersFor(n.Name) {
			p.report(cephcluster.TypeNode, n.Name, func() { p.planOfflineNode(n) })
		}
	}
}

// planMachine plans what this node needs even without a section.
func (p *planner) planMachine(n cephcluster.Node) {
	if p.fsid != "" && len(p.OutdatedFiles) > 0 {
		p.do(Action{Kind: SetUpNode, Step: step("write", "the local files for Ceph", "missing or outdated: "+strings.Join(p.OutdatedFiles, ", "))})
	}
	if p.Ceph == nil {
		return
	}
	p.planLocation(n)
	p.planNoout(n)
	for _, r := range p.Records {
		p.eraseIfConsented(r)
	}
}

func locationSetting(node string) string { return "host/" + node + "/location" }

// wantedLocation returns the buckets that a node is to be in, with the root, and whether it is elsewhere now.
func (p *planner) wantedLocation(node string) (places []string, moves bool) {
	n, managed := p.Config.Node(node)
	host, exists := p.Ceph.Crush.Host(node)
	if !managed || !exists || p.Config.CheckLocation(n) != nil {
		return nil, false
	}
	now := p.Ceph.Crush.Location(host)
	if len(n.Location) == 0 {
		former, _ := p.formerValue(locationSetting(node))
		return strings.Fields(former), former != "" && former != strings.Join(now, " ")
	}
	root := "root=default"
	if len(now) > 0 && strings.HasPrefix(now[len(now)-1], "root=") {
		root = now[len(now)-1]
	}
	formerLine := strings.Split(strings.TrimPrefix(p.Ceph.Claims[linePrefix+locationSetting(node)], "location "), ",")
	lacksPlace := slices.ContainsFunc(n.Location, func(place string) bool { return !slices.Contains(now, place) })
	hasDeletedPlace := slices.ContainsFunc(formerLine, func(place string) bool { return slices.Contains(now, place) && !slices.Contains(n.Location, place) })
	above := []string{root}
	if top, exists := p.Ceph.Crush.Bucket(slices.MaxFunc(n.Location, byLevel)); exists { // it stays where the operator has put it
		parents := p.Ceph.Crush.Location(top)
		isOutdated := slices.ContainsFunc(parents, func(place string) bool { return slices.Contains(formerLine, place) })
		if len(parents) > 0 && !isOutdated && parents[len(parents)-1] == root && cephcluster.Level(slices.MinFunc(parents, byLevel)) >= 0 {
			above = parents
		}
	}
	return slices.Concat(n.Location, above), lacksPlace || hasDeletedPlace
}

func (p *planner) planLocation(n cephcluster.Node) {
	if err := p.Config.CheckLocation(n); err != nil { // an earlier release has let it be saved
		p.fail("location: %v", err)
		return
	}
	wanted, moves := p.wantedLocation(n.Name)
	if !moves && len(n.Location) == 0 {
		p.forgetFormer(locationSetting(n.Name))
	}
	line := lineOf("location", strings.Join(n.Location, ","))
	if !moves {
		if wanted != nil || line == "" { // a node without OSDs has no bucket to be in place
			p.noteInEffect(locationSetting(n.Name), line)
		}
		return
	}
	change := placement.Change{Moves: movesTo(n.Name, wanted)}
	if !p.poolsStayAvailable(change) {
		return
	}
	host, _ := p.Ceph.Crush.Host(n.Name)
	var list []client.Command
	for _, place := range n.Location {
		if _, exists := p.Ceph.Crush.Bucket(place); !exists {
			list = append(list, state.Claim(bucketPrefix+place, "1"))
		}
	}
	for _, move := range change.Moves {
		list = append(list, command("osd crush move", client.Args{"name": move.Bucket, "args": move.Below}))
	}
	a := commands(step("move", "host "+n.Name+" to "+strings.Join(change.Moves[0].Below, ","), "its location has changed"+p.describeMovement(change)), list...)
	p.enforce(a, locationSetting(n.Name), line, strings.Join(p.Ceph.Crush.Location(host), " "), "the move in the CRUSH map")
}

// removeEmptyBuckets removes the buckets that a location has created, once no line names them and they are empty.
func (p *planner) removeEmptyBuckets() {
	for _, claim := range slices.Sorted(maps.Keys(p.Ceph.Claims)) {
		place, isOfBucket := strings.CutPrefix(claim, bucketPrefix)
		if !isOfBucket || slices.ContainsFunc(p.Config.Nodes, func(n cephcluster.Node) bool { return slices.Contains(n.Location, place) }) {
			continue
		}
		bucket, exists := p.Ceph.Crush.Bucket(place)
		a := commands(step("remove", place+" from the CRUSH map", "no location names it, and it is empty"))
		if exists && !p.Ceph.Crush.IsInRule(bucket) {
			a.Commands = append(a.Commands, command("osd crush rm", client.Args{"name": bucket.Name}))
		}
		a.Content, a.Commands = p.Content, append(a.Commands, state.Unclaim(claim))
		if len(bucket.Items) == 0 {
			p.do(a)
		}
	}
}

func byLevel(a, b string) int { return cephcluster.Level(a) - cephcluster.Level(b) }

// movesTo returns the moves that put a node into buckets. Moving the host creates the missing
// buckets, but does not move those that exist.
func movesTo(node string, buckets []string) (moves []placement.Move) {
	places := slices.SortedFunc(slices.Values(append([]string{"host=" + node}, buckets...)), byLevel)
	for i, place := range places[:len(places)-1] {
		_, name, _ := strings.Cut(place, "=")
		moves = append(moves, placement.Move{Bucket: name, Below: places[i+1:]})
	}
	return moves
}

func (p *planner) planNoout(n cephcluster.Node) {
	object, local := "noout for "+n.Name, n.Name == p.Node
	wanted, claimed := "", safety.NooutReason(p.Ceph, n.Name)
	if n.Maintenance || p.InMaintenance[n.Name] {
		wanted = safety.Maintenance
	} else if local && p.ShuttingDown {
		wanted = safety.Shutdown
	}
	switch {
	case wanted != "":
		if list := safety.SetNoout(p.Ceph, n.Name, wanted); list != nil {
			a := commands(step("set", object, wanted), list...)
			if n.Maintenance && claimed == wanted {
				a = p.overrule(a, "'ceph osd unset-group noout "+n.Name+"'", "maintenance 1")
			}
			p.do(a)
		}
	case claimed == "":
	case local && !p.osdsAreBack():
		p.wait("noout is set until the OSDs of %s are up", n.Name)
	case !local && claimed != safety.Maintenance:
		p.wait("noout is set until %s is back from its %s", n.Name, claimed)
	default:
		p.do(Action{Kind: ClearNoout, Node: n, Epoch: p.Ceph.OSDMap.Epoch, Step: step("unset", object, "the "+claimed+" is over")})
	}
}

// osdsAreBack reports whether each OSD of this node that is meant to run, and can, serves again.
func (p *planner) osdsAreBack() bool {
	for _, r := range p.Records {
		o, known := p.Ceph.OSDMap.OSDWithUUID(r.UUID)
		section, _ := p.Config.OSDWithUUID(r.UUID)
		excused := !known || r.Creating || o.In == 0 || section.State == cephcluster.Stopped || p.cannotStart(o.Daemon())
		if !excused && (o.Up == 0 || !p.Serving[o.Daemon()]) {
			return false
		}
	}
	return true
}

// cannotStart reports whether a daemon is down and will stay so.
func (p *planner) cannotStart(d cephcluster.Daemon) bool {
	setback, tried := p.Setbacks[start(d, osddisk.Record{}).Key()]
	local := p.Daemons[d]
	isHeld, hasFailed := local.Held != "" && local.Held != daemon.HeldBySystemd, tried && !setback.Temporary
	return !local.Running && (isHeld || hasFailed)
}

func start(d cephcluster.Daemon, r osddisk.Record) Action {
	return Action{Kind: Start, Daemon: d, Record: r, Step: step("start", d.String(), "it does not run")}
}

// keepRunning starts a daemon that exists on this node, and waits for it to join.
func (p *planner) keepRunning(d cephcluster.Daemon, r osddisk.Record) {
	switch local := p.Daemons[d]; {
	case p.Unstartable[d] != nil:
		p.fail("%v", p.Unstartable[d])
	case !local.Running && local.Held == daemon.HeldByTask:
		p.addReason(d.String() + " was stopped by a task")
	case local.Held == daemon.HeldByHand:
		p.addReason(d.String() + " was stopped by hand, or has shut itself down; 'pveceph start --service " + d.String() + "' starts it")
	case local.Held == daemon.HeldCrashing:
		p.fail("%s has crashed after each of %d starts and stays stopped; see its log, then run 'pveceph start --service %[1]s'", d, daemon.MaxStarts)
	case local.Held == daemon.HeldBySystemd:
		p.wait("systemd is starting or stopping %s", d)
	case !local.Running:
		if p.canRun("ceph-"+d.Type) && p.isNewEnough(local.Release) {
			p.do(start(d, r))
		}
	case !p.answers():
	case !p.Ceph.IsUp(d) || d.Type == cephcluster.OSDDaemon && !p.Serving[d]:
		p.wait("%s is not up yet", d)
	}
}

func (p *planner) localDaemons() []cephcluster.Daemon {
	return slices.SortedFunc(maps.Keys(p.Daemons), func(a, b cephcluster.Daemon) int { return cmp.Compare(a.String(), b.String()) })
}

func (p *planner) planLocalServices(n cephcluster.Node) {
	for _, d := range n.Services {
		_, exists := p.Daemons[d]
		switch {
		case d.Type == cephcluster.Mon:
			p.planMonitor(n, d)
		case exists && (p.Ceph == nil || p.conf.Get(d.String(), "host") != ""):
			p.keepRunning(d, osddisk.Record{})
		case p.canRun("ceph-"+d.Type) && p.answers():
			p.do(Action{Kind: CreateService, Daemon: d, Step: step("create", d.String(), "the node lists it")})
		}
	}
	for _, d := range p.unwantedServices(n) {
		switch {
		case d.Type == cephcluster.Mon && p.Ceph == nil: // it may be needed for the quorum
			p.keepRunning(d, osddisk.Record{})
			p.answers()
		case !p.answers():
		case d.Type == cephcluster.Mon && !p.Ceph.MonMap.Has(d.ID):
			p.do(Action{Kind: DiscardMonitor, Daemon: d, Step: step("clean up after", d.String(), "it has left the cluster")})
		default:
			p.removeService(d)
		}
	}
}

// unwantedServices returns the daemons that a node has, or is known to have, and does not list.
func (p *planner) unwantedServices(n cephcluster.Node) (unwanted []cephcluster.Daemon) {
	var present []cephcluster.Daemon
	if n.Name == p.Node {
		present = p.localDaemons()
	}
	for _, name := range p.conf.Sections() {
		if kind, id, _ := strings.Cut(name, "."); (kind == cephcluster.Mgr || kind == cephcluster.MDS) && p.conf.Get(name, "host") == n.Name {
			present = append(present, cephcluster.Daemon{Type: kind, ID: id})
		}
	}
	if p.Ceph != nil {
		for _, m := range p.Ceph.MonMap.Mons {
			if p.Ceph.NodeOfMonitor(m.Name) == n.Name {
				present = append(present, cephcluster.Daemon{Type: cephcluster.Mon, ID: m.Name})
			}
		}
	}
	for _, d := range present {
		if d.Type != cephcluster.OSDDaemon && !slices.Contains(n.Services, d) && !slices.Contains(unwanted, d) {
			unwanted = append(unwanted, d)
		}
	}
	return unwanted
}

func (p *planner) planMonitor(n cephcluster.Node, d cephcluster.Daemon) {
	local, exists := p.Daemons[d]
	a := Action{Kind: CreateMonitor, Daemon: d, Node: n, Cluster: *p.Config.Cluster, Step: step("create", d.String(), "the node lists it")}
	switch {
	case exists && (p.Ceph == nil || p.Ceph.MonMap.Has(d.ID) || local.Running):
		p.keepRunning(d, osddisk.Record{})
		p.checkMonitorAddress(n, d)
	case !p.canRun("ceph-mon"):
	case p.Ceph == nil && p.isFirstMonitor(d):
		a.Kind, a.Reason = CreateFirstMonitor, "it is the first monitor of the new cluster"
		p.do(a)
	case !p.answers():
	case local.Held == daemon.HeldByHand: // a monitor ends by itself when it is taken out of the map
		p.do(p.overrule(a, "'ceph mon remove "+d.ID+"'", "services "+cephcluster.FormatServices(n.Name, n.Services)))
	default:
		p.do(a)
	}
}

// checkMonitorAddress fails a section whose mon-address is not the address that its monitor has.
func (p *planner) checkMonitorAddress(n cephcluster.Node, d cephcluster.Daemon) {
	if p.Ceph == nil || len(n.MonAddresses) == 0 {
		return
	}
	for _, m := range p.Ceph.MonMap.Mons {
		isNamed := func(text string) bool { ip, _ := netip.ParseAddr(text); return ip.String() == m.IP() }
		if m.Name == d.ID && !slices.ContainsFunc(n.MonAddresses, isNamed) {
			p.fail("%s has the address %s; to move it to mon-address, take it off the line 'services' and add it again", d, m.IP())
		}
	}
}

// isFirstMonitor reports whether a monitor is the one that founds the cluster: the one that
// ceph.conf names already, or else the first in the file whose node is online.
func (p *planner) isFirstMonitor(d cephcluster.Daemon) bool {
	if p.Bootstrap == "" || p.Bootstrap != p.Config.Cluster.FSID || !p.Quorate {
		return false
	}
	// An OSD gets its UUID only from a cluster that has answered, so the bootstrap file is an old one.
	if slices.ContainsFunc(p.Config.OSDs, func(o cephcluster.OSD) bool { return o.UUID != "" }) || len(p.Records) > 0 {
		return false
	}
	if p.conf.MonHost() != "" {
		return p.conf.Get(d.String(), "public_addr") != ""
	}
	for _, n := range p.Config.Nodes {
		if i := slices.IndexFunc(n.Services, func(d cephcluster.Daemon) bool { return d.Type == cephcluster.Mon }); i >= 0 && p.Online[n.Name] {
			return n.Services[i] == d
		}
	}
	return false
}

// removeService removes a daemon, but only after the new ones of its type have joined.
func (p *planner) removeService(d cephcluster.Daemon) {
	if d.Type == cephcluster.Mon && len(p.Ceph.MonMap.Mons) == 1 && len(p.wanted(d.Type)) == 0 {
		p.fail("%s is the last monitor and cannot be removed", d)
		return
	}
	for _, other := range p.wanted(d.Type) {
		joined := p.conf.Get(other.String(), "host") != ""
		if d.Type == cephcluster.Mon {
			joined = p.Ceph.MonMap.Has(other.ID)
		}
		if other != d && !joined {
			p.wait("%s is removed after %s has been created", d, other)
			return
		}
	}
	a := Action{Kind: RemoveService, Daemon: d, Step: step("remove", d.String(), "its node no longer lists it")}
	if d.Type == cephcluster.Mon {
		a.Kind = RemoveMonitor
	}
	p.do(a)
}

// wanted returns the daemons of a type that the file lists for the nodes that are online.
func (p *planner) wanted(kind string) (all []cephcluster.Daemon) {
	for _, n := range p.Config.Nodes {
		for _, d := range n.Services {
			if d.Type == kind && p.Online[n.Name] {
				all = append(all, d)
			}
		}
	}
	return all
}

// planOfflineNode does for another node what needs only Ceph.
func (p *planner) planOfflineNode(n cephcluster.Node) {
	if !p.answers() {
		return
	}
	p.planNoout(n)
	for _, d := range p.unwantedServices(n) {
		p.removeService(d)
	}
	if slices.ContainsFunc(n.Services, func(d cephcluster.Daemon) bool { return !p.Ceph.IsUp(d) }) {
		p.waitForNode(n.Name)
	}
}

func (p *planner) waitForNode(node string) {
	if _, member := p.Online[node]; member {
		p.wait("node %s is offline", node)
	} else {
		p.wait("%s is not a member of the cluster", node)
	}
}

// keepUnmanagedRunning does systemd's work where there is none, for the daemons that have lost their sections.
func (p *planner) keepUnmanagedRunning() {
	if p.Supervised {
		return
	}
	if _, managed := p.Config.Node(p.Node); !managed {
		for _, d := range p.localDaemons() {
			removed := d.Type == cephcluster.Mon && p.Ceph != nil && !p.Ceph.MonMap.Has(d.ID)
			if d.Type != cephcluster.OSDDaemon && !removed {
				p.keepRunning(d, osddisk.Record{})
			}
		}
	}
	for _, r := range p.Records {
		if _, managed := p.Config.OSDWithUUID(r.UUID); !managed && !r.Creating && p.mayBeInCluster(r.UUID) {
			p.keepRunning(state.OSDDaemon(r.Number), r)
		}
	}
}

// mayBeInCluster is false only if Ceph says that it has no OSD with the UUID.
func (p *planner) mayBeInCluster(uuid string) bool {
	if p.Ceph == nil {
		return true
	}
	_, known := p.Ceph.OSDMap.OSDWithUUID(uuid)
	return known
}
