package plan

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/report"
)

// Prefixes of claims, the agents' records in the monitors' key-value store.
const (
	formerPrefix    = "former/"    // the value from before a line of the file changed it
	poolPrefix      = "pool/"      // a pool's number and the lines that were in effect, by its name
	linePrefix      = "line/"      // the line of an OSD or node that was last in effect, by its setting
	overruledPrefix = "overruled/" // the file's digest and a change in Ceph that a line has reversed, by section
)

// formerValue returns the value that a setting had before a line of the file changed it.
func (p *planner) formerValue(setting string) (value string, known bool) {
	if p.Ceph == nil {
		return "", false
	}
	return strings.CutPrefix(p.Ceph.Claims[formerPrefix+setting], "=") // a claim cannot be empty
}

// keepFormer returns the commands that record the value of a setting before its first change.
func (p *planner) keepFormer(setting, value string) []client.Command {
	if _, known := p.formerValue(setting); known {
		return nil
	}
	return []client.Command{state.Claim(formerPrefix+setting, "="+value)}
}

// forgetFormer drops the former value of a setting whose line is gone and which has that value again.
func (p *planner) forgetFormer(setting string) {
	if _, known := p.formerValue(setting); known {
		p.do(commands(step("release", setting, "the file no longer sets it"), state.Unclaim(formerPrefix+setting)))
	}
}

// noteInEffect records the line that a setting agrees with, or with "" that it has no line.
func (p *planner) noteInEffect(setting, line string) {
	record := state.Claim(linePrefix+setting, line)
	if line == "" {
		record = state.Unclaim(linePrefix + setting)
	}
	if p.Ceph.Claims[linePrefix+setting] != line {
		p.do(commands(step("record", setting, "its line has changed"), record))
	}
}

// enforce adds the action that gives a setting the value of its line. If the line has been in effect before, it reverses a command.
func (p *planner) enforce(a Action, setting, line, change string) {
	if line != "" && p.Ceph.Claims[linePrefix+setting] == line {
		a = p.overrule(a, change, line)
	}
	p.do(a)
}

// lineOf returns a line of the file, or "" for a key without a value.
func lineOf(key, value string) string {
	if value == "" {
		return ""
	}
	return key + " " + value
}

// overrule marks an action as one that reverses a change which was made in Ceph. The cluster log
// gets a warning, and the section's status has it until the file is edited.
func (p *planner) overrule(a Action, change, line string) Action {
	a.Warning = fmt.Sprintf("the line '%s' of section '%s: %s' has reversed %s; edit the line to keep such a change", line, p.item.Type, p.item.Name, change)
	a.Commands = append(a.Commands, state.Claim(overruledPrefix+p.item.Subject(), report.Digest(p.Content)+" "+a.Warning))
	return a
}

// reportOverruled adds to a section's status what its lines have reversed since the last edit.
func (p *planner) reportOverruled() {
	if p.Ceph == nil {
		return
	}
	if warning, isCurrent := strings.CutPrefix(p.Ceph.Claims[overruledPrefix+p.item.Subject()], report.Digest(p.Content)+" "); isCurrent {
		p.addReason(warning)
	}
}

// dropStaleClaims removes the claims about earlier versions of the file, and about pools that are gone or unmanaged.
func (p *planner) dropStaleClaims() {
	var list []client.Command
	for _, key := range slices.Sorted(maps.Keys(p.Ceph.Claims)) {
		if p.isStale(key) {
			list = append(list, state.Unclaim(key))
		}
	}
	if len(list) > 0 {
		p.do(commands(step("forget", "old records", "the file or its pools have changed"), list...))
	}
}

func (p *planner) isStale(claim string) bool {
	if strings.HasPrefix(claim, overruledPrefix) {
		return !strings.HasPrefix(p.Ceph.Claims[claim], report.Digest(p.Content))
	}
	if name, isOfPool := strings.CutPrefix(claim, poolPrefix); isOfPool {
		_, managed := p.Config.Pool(name)
		return !managed
	}
	if setting, isOfPool := strings.CutPrefix(claim, formerPrefix+poolPrefix); isOfPool {
		number, _, _ := strings.Cut(setting, "/")
		return !slices.ContainsFunc(p.Ceph.OSDMap.Pools, func(pool state.Pool) bool { return strconv.Itoa(pool.Number) == number })
	}
	return false
}
