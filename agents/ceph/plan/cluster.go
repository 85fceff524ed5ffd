package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
)

// managedClaim records that the cluster has had a cluster.cfg, so a deleted file is not written again.
const managedClaim = "managed"

// obstacle returns why nothing may be done, because the files and Ceph disagree about which
// cluster this is. A cluster that does not answer is never taken for an absent one.
func (p *planner) obstacle() string {
	c := p.Config.Cluster
	switch {
	case c == nil:
		return ""
	case p.fsid == "" && p.Bootstrap == "":
		if trace := p.traceOfCluster(); trace != "" {
			return "ceph.conf has no fsid, but " + trace + "; restore ceph.conf from .history, or run pveceph purge"
		}
	case p.fsid != "" && c.FSID != "" && c.FSID != p.fsid:
		return fmt.Sprintf("the file is for the cluster %s, but ceph.conf is for %s", c.FSID, p.fsid)
	case p.Ceph != nil && p.Ceph.Status.FSID != p.fsid:
		return fmt.Sprintf("ceph.conf is for the cluster %s, but its monitors belong to %s", p.fsid, p.Ceph.Status.FSID)
	case p.Bootstrap == "" && p.conf.MonHost() == "":
		return "ceph.conf has no mon_host; restore it from .history, or run pveceph purge"
	}
	return ""
}

func (p *planner) traceOfCluster() string {
	switch {
	case p.Config.Cluster.FSID != "":
		return "this file has one"
	case p.HasKeyrings:
		return "priv has Ceph's keyrings"
	case p.conf.MonHost() != "":
		return "it names monitors"
	case slices.ContainsFunc(p.Config.OSDs, func(o cephcluster.OSD) bool { return o.UUID != "" }):
		return "an OSD has a uuid"
	case len(p.Daemons) > 0 || len(p.Records) > 0:
		return "/var/lib/ceph on " + p.Node + " has data"
	}
	for _, d := range p.Disks {
		if len(d.Volumes) > 0 && d.Volumes[0].Cluster != "" {
			return d.Path + " has an OSD"
		}
	}
	return ""
}

func (p *planner) planCluster() {
	c := *p.Config.Cluster
	switch {
	case !p.Quorate:
		p.answers()
		return
	case p.fsid == "" || p.Bootstrap != "" && c.FSID == "":
		p.do(Action{Kind: Initialize, Cluster: c, Step: step("create", "ceph.conf and the keyrings", "there is no Ceph cluster")})
		return
	case p.Bootstrap != "" && p.Ceph != nil:
		p.do(Action{Kind: FinishBootstrap, Cluster: c, Step: step("configure", "the new cluster", "its first monitor answers")})
	case c.FSID == "" && p.Ceph != nil:
		p.do(edit(step("record", "the fsid", "the file has none"), cephcluster.TypeCluster, cephcluster.ClusterName, "fsid", p.fsid))
	}
	p.planConf(c)
	if p.conf.MonHost() == "" && len(c.Flags) == 0 || !p.answers() {
		return
	}
	if p.Ceph.Claims[managedClaim] == "" {
		p.do(commands(step("mark", "the cluster as managed", "it has a file now"), state.Claim(managedClaim, "1")))
	}
	if p.Ceph.Claims[state.FormatClaim] == "" {
		p.do(commands(step("record", "the format of the agents' records", "they have no number"), state.Claim(state.FormatClaim, strconv.Itoa(state.ClaimsFormat))))
	}
	p.planFlags(c)
	p.planOSDMemory(c)
	p.planInternalPools()
	p.dropStaleClaims()
}

func edit(s reconcile.Step, kind, id, key, value string) Action {
	return Action{Kind: EditSection, Step: s, Section: [2]string{kind, id}, Settings: []cephcluster.Setting{{Key: key, Value: value}}}
}

func (p *planner) planFlags(c cephcluster.Cluster) {
	for _, flag := range cephcluster.Flags {
		claim, args := "flag/"+flag, client.Args{"key": flag}
		switch listed, claimed := slices.Contains(c.Flags, flag), p.Ceph.Claims[claim] != ""; {
		case listed && (!claimed || !p.Ceph.OSDMap.HasFlag(flag)):
			a := commands(step("set", "flag "+flag, "the file lists it"), state.Claim(claim, "1"), command("osd set", args))
			a.Interrupts = flag == "pause"
			if claimed {
				a = p.overrule(a, "'ceph osd unset "+flag+"'", "flags "+strings.Join(c.Flags, ","))
			}
			p.do(a)
		case !listed && claimed:
			p.do(commands(step("unset", "flag "+flag, "the file no longer lists it"), command("osd unset", args), state.Unclaim(claim)))
		}
	}
}

func (p *planner) planOSDMemory(c cephcluster.Cluster) {
	const claim, option = "osd-memory", "osd_memory_target"
	switch bytes := strconv.FormatInt(c.OSDMemory, 10); {
	case c.OSDMemory > 0 && p.Ceph.Option("osd", option) != bytes:
		a := commands(step("set", option, "the file sets osd-memory"),
			state.Claim(claim, bytes), command("config set", client.Args{"who": "osd", "name": option, "value": bytes}))
		if p.Ceph.Claims[claim] == bytes {
			a = p.overrule(a, "the change to "+option, "osd-memory "+schema.FormatSize(c.OSDMemory))
		}
		p.do(a)
	case c.OSDMemory == 0 && p.Ceph.Claims[claim] != "":
		p.do(commands(step("unset", option, "the file no longer sets osd-memory"),
			command("config rm", client.Args{"who": "osd", "name": option}), state.Unclaim(claim)))
	}
}
