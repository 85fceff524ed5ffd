package plan

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/placement"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
)

// ruleKey is Ceph's name of the setting that the keys crush_rule, class and failure-domain decide.
const ruleKey = "crush_rule"

// poolKeys are the settings of an existing pool, in the order in which they are changed.
var poolKeys = append([]string{ruleKey}, cephcluster.PoolSettings...)

// updatePool gives a pool the settings of its section, and its former ones where a line is gone.
func (p *planner) updatePool(s cephcluster.Pool, pool state.Pool) {
	p.reportStall(pool)
	if _, isEnabled := pool.Applications[s.Application]; s.Application != "" && !isEnabled && len(pool.Applications) > 0 {
		p.addReason("the line 'application' counts only for a new pool; use 'ceph osd pool application enable'")
	}
	list, changed := p.basicPoolCommands(s, pool)
	current, written := p.currentSettings(pool), writtenLines(s)
	wanted := p.wantedSettings(s, pool, current)
	differing := slices.DeleteFunc(slices.Clone(poolKeys), func(key string) bool { return isSameSetting(key, wanted, current) })
	if p.giveWayInPool(s, pool, differing) {
		return
	}
	for _, key := range poolKeys {
		if written[key] == "" && !slices.Contains(differing, key) {
			p.forgetFormer(poolSetting(pool, key))
		}
	}
	differing = p.withMinSize(s, pool, wanted, differing)
	creation, movement, canApply := p.preparePlacement(pool, wanted, differing)
	if !canApply {
		differing = nil
	} else if canApply = p.hasReplicasFor(pool, number(wanted["min_size"])); !canApply {
		list = append(list, noteWaitingMinSize(s, pool, wanted, differing)...)
		differing = withoutHigherMinSize(pool, wanted, differing)
	}
	if slices.Contains(differing, "pg_num_min") && isBeforeSplit(pool, wanted) {
		p.wait("pg_num_min waits until the pool has %s placement groups", wanted["pg_num_min"])
		differing, canApply = slices.DeleteFunc(differing, func(key string) bool { return key == "pg_num_min" }), false
	}
	list = append(list, creation...)
	for _, key := range differing {
		list = append(list, p.recordsBeforeChange(s, pool, key)...)
		if list = append(list, setPoolKey(s.Name, key, wanted[key])); key == ruleKey {
			list = append(list, noteRule(s.Name, wanted[key]))
		}
	}
	if changed = append(changed, differing...); len(changed) > 0 {
		p.do(p.poolUpdate(s, pool, list, changed, movement))
	} else if canApply {
		p.recordPool(s, pool)
	}
}

// isBeforeSplit reports whether a pool is yet to get the groups that the wanted pg_num_min needs. Ceph refuses that until then.
func isBeforeSplit(pool state.Pool, wanted map[string]string) bool {
	target, least := pool.PGs, number(wanted["pg_num_min"])
	if wanted["pg_autoscale_mode"] != "on" {
		target = number(wanted["pg_num"])
	}
	return pool.ActualPGs < least && least <= target
}

// recordsBeforeChange returns the commands that keep what has to return after a change of one of poolKeys.
func (p *planner) recordsBeforeChange(s cephcluster.Pool, pool state.Pool, key string) []client.Command {
	if minSize, known := p.minSizeToRestore(s, pool); key == "size" && known {
		return []client.Command{noteFormer(poolSetting(pool, "min_size"), minSize)}
	}
	if writtenLines(s)[key] == "" || p.isInEffect(s, pool) { // a value that the line reverses must not return
		return nil
	}
	current := p.currentSettings(pool)
	list := p.keepFormer(poolSetting(pool, key), current[key])
	if key == "size" && list != nil {
		minSize, _ := p.formerValue(poolSetting(pool, "min_size"))
		list = append(list, noteFormer(poolSetting(pool, minSizeBeforeResize), cmp.Or(minSize, current["min_size"])))
	}
	return list
}

// giveWayInPool deletes the lines of the API that a command has overridden, and reports whether there are any.
func (p *planner) giveWayInPool(s cephcluster.Pool, pool state.Pool, differing []string) bool {
	settings := map[string]string{}
	for _, key := range differing {
		if p.isInEffect(s, pool) && p.isWrittenByAPI(key) {
			settings[key] = poolSetting(pool, key)
		}
	}
	if len(settings) > 0 {
		p.giveWay(settings)
	}
	return len(settings) > 0
}

// isInEffect reports whether the lines of a section have been in effect, and were not edited since.
func (p *planner) isInEffect(s cephcluster.Pool, pool state.Pool) bool {
	number, inEffect := p.recordedPool(s.Name)
	return number == pool.Number && slices.Equal(inEffect, slices.Sorted(maps.Values(writtenLines(s))))
}

// basicPoolCommands returns what a pool needs when it gets a section, and the names of those settings.
// They are set once, so that the operator can clear nodelete to delete the pool.
func (p *planner) basicPoolCommands(s cephcluster.Pool, pool state.Pool) (list []client.Command, changed []string) {
	if _, isSetUp := p.formerValue(poolSetting(pool, "nodelete")); isSetUp {
		if !pool.HasFlag("nodelete") {
			p.addReason("nodelete has been cleared for pool " + s.Name)
		}
		return nil, nil
	}
	if !pool.HasFlag("nodelete") {
		list, changed = append(list, poolSet(s.Name, "nodelete", "true")), append(changed, "nodelete")
	}
	if s.Erasure.K > 0 && !pool.HasFlag("ec_overwrites") && s.Application != "rgw" {
		list, changed = append(list, poolSet(s.Name, "allow_ec_overwrites", "true")), append(changed, "allow_ec_overwrites")
	}
	if len(pool.Applications) == 0 {
		list, changed = append(list, command("osd pool application enable", client.Args{"pool": s.Name, "app": p.application(s)})), append(changed, "application")
	}
	return append(list, p.noteSetUp(pool)...), changed
}

// noteSetUp returns the commands that record that a pool has had its basicPoolCommands.
func (p *planner) noteSetUp(pool state.Pool) []client.Command {
	return p.keepFormer(poolSetting(pool, "nodelete"), strconv.FormatBool(pool.HasFlag("nodelete")))
}

// poolUpdate returns the action for a pool's commands. A line that was in effect and no longer is has been overridden in Ceph.
func (p *planner) poolUpdate(s cephcluster.Pool, pool state.Pool, list []client.Command, changed []string, movement string) Action {
	a := commands(step("update", "pool "+s.Name, "these differ: "+strings.Join(changed, ", ")+movement), list...)
	a.Content = p.Content // a later edit may stop an OSD that the forecast has counted on
	written, isUnedited := writtenLines(s), p.isInEffect(s, pool)
	for _, key := range changed {
		// The default failure domain follows the cluster.
		isGrowth := key == ruleKey && s.CrushRule == "" && s.FailureDomain == "" && p.Ceph.Claims[rulePrefix+s.Name] == p.Ceph.Crush.RuleName(pool.Rule)
		if isUnedited && written[key] != "" && !isGrowth {
			return p.overrule(a, "the change to "+key+" "+p.currentSettings(pool)[key], written[key])
		}
	}
	return a
}

// recordPool notes the number of a pool that has a section, and that the section's lines are in effect.
func (p *planner) recordPool(s cephcluster.Pool, pool state.Pool) {
	record := strings.Join(append([]string{strconv.Itoa(pool.Number)}, slices.Sorted(maps.Values(writtenLines(s)))...), ";")
	var list []client.Command
	if rule := p.Ceph.Crush.RuleName(pool.Rule); writtenLines(s)[ruleKey] != "" && p.Ceph.Claims[rulePrefix+s.Name] == "" {
		list = append(list, noteRule(s.Name, rule))
	}
	if p.Ceph.Claims[poolPrefix+s.Name] != record {
		list = append(append(list, p.noteSetUp(pool)...), state.Claim(poolPrefix+s.Name, record))
	}
	if _, managed := p.Config.Pool(s.Name); managed && list != nil {
		p.do(commands(step("record", "pool "+s.Name, "its settings are in effect"), list...))
	}
}

// recordedPool returns what recordPool has noted. The number is 0 if it has noted nothing.
func (p *planner) recordedPool(name string) (number int, lines []string) {
	parts := strings.Split(p.Ceph.Claims[poolPrefix+name], ";")
	number, _ = strconv.Atoi(parts[0])
	return number, parts[1:]
}

func poolSetting(pool state.Pool, key string) string {
	return fmt.Sprintf("%s%d/%s", poolPrefix, pool.Number, key)
}

// writtenLines returns the line of a section that decides each of poolKeys, if it has one.
func writtenLines(s cephcluster.Pool) map[string]string {
	lines := map[string]string{}
	for key, value := range s.Settings {
		lines[key] = key + " " + value
	}
	var ofRule []string
	for _, o := range []cephcluster.Setting{{Key: ruleKey, Value: s.CrushRule}, {Key: "failure-domain", Value: s.FailureDomain}, {Key: "class", Value: s.Class}} {
		if o.Value != "" && s.Erasure.K == 0 {
			ofRule = append(ofRule, o.Key+" "+o.Value)
		}
	}
	if ofRule != nil {
		lines[ruleKey] = strings.Join(ofRule, ", ")
	}
	return lines
}

// currentSettings returns a pool's values of poolKeys.
func (p *planner) currentSettings(pool state.Pool) map[string]string {
	settings := plainSettings(pool)
	settings[ruleKey] = p.Ceph.Crush.RuleName(pool.Rule)
	return settings
}

// HasSetting reports whether a pool has a value, as a line would give it, for one of cephcluster.PoolSettings.
func HasSetting(pool state.Pool, key, value string) bool {
	return value != "" && isSameSetting(key, map[string]string{key: value}, plainSettings(pool))
}

func plainSettings(pool state.Pool) map[string]string {
	return map[string]string{
		"size": strconv.Itoa(pool.Size), "min_size": strconv.Itoa(pool.MinSize),
		"pg_autoscale_mode": pool.Autoscale, "pg_num": strconv.Itoa(pool.PGs), "pg_num_min": strconv.Itoa(pool.Options.MinPGs),
		"target_size": strconv.FormatInt(pool.Options.TargetBytes, 10), "target_size_ratio": strconv.FormatFloat(pool.Options.TargetRatio, 'f', -1, 64),
	}
}

// wantedSettings returns for each of poolKeys the written value, or else the one from before its line, or else the current one.
func (p *planner) wantedSettings(s cephcluster.Pool, pool state.Pool, current map[string]string) map[string]string {
	wanted := maps.Clone(current)
	if _, hasSection := p.Config.Pool(s.Name); hasSection { // a file system's pool stays as a deleted section has left it
		for _, key := range poolKeys {
			former, _ := p.formerValue(poolSetting(pool, key))
			wanted[key] = cmp.Or(s.Settings[key], former, current[key])
		}
	}
	if s.Settings["min_size"] == "" && number(wanted["min_size"]) > number(wanted["size"]) {
		wanted["min_size"] = wanted["size"]
	}
	if _, ours := spreadOf(wanted[ruleKey]); !ours && !p.Ceph.Crush.HasRule(wanted[ruleKey]) {
		wanted[ruleKey] = current[ruleKey] // the former rule has been deleted
	}
	_, isClaimed := p.formerValue(poolSetting(pool, ruleKey))
	if s.Erasure.K == 0 && (isClaimed || !p.hasOperatorsRule(s, current[ruleKey])) {
		wanted[ruleKey] = p.wantedRule(s, wanted[ruleKey])
	}
	return wanted
}

func isSameSetting(key string, wanted, current map[string]string) bool {
	switch key {
	case ruleKey, "pg_autoscale_mode":
		return wanted[key] == current[key]
	case "target_size":
		bytes, _ := schema.ParseSize(wanted[key])
		return strconv.FormatInt(bytes, 10) == current[key]
	case "pg_num":
		if wanted["pg_autoscale_mode"] == "on" {
			return true
		}
	}
	a, _ := strconv.ParseFloat(wanted[key], 64)
	b, _ := strconv.ParseFloat(current[key], 64)
	return math.Abs(a-b) < 1e-6
}

func setPoolKey(pool, key, value string) client.Command {
	if key == "target_size" {
		bytes, _ := schema.ParseSize(value)
		key, value = "target_size_bytes", strconv.FormatInt(bytes, 10)
	}
	return poolSet(pool, key, value)
}

// preparePlacement reports whether a pool accepts I/O with the wanted settings. It returns the
// commands that create its rule, and the words for the data that moves.
func (p *planner) preparePlacement(pool state.Pool, wanted map[string]string, differing []string) (creation []client.Command, movement string, ok bool) {
	if !slices.ContainsFunc([]string{ruleKey, "size", "min_size", "pg_num"}, func(key string) bool { return slices.Contains(differing, key) }) {
		return nil, "", true
	}
	if slices.Contains(differing, ruleKey) {
		if creation, ok = p.ensureRule(wanted[ruleKey]); !ok {
			return nil, "", false
		}
	}
	next := placement.Pool{Name: pool.Name, Rule: ruleNamed(wanted[ruleKey]), PGs: pool.PGs, Size: number(wanted["size"]), MinSize: number(wanted["min_size"])}
	if slices.Contains(differing, "pg_num") {
		next.PGs = number(wanted["pg_num"])
	}
	if next.Size != pool.Size { // Ceph resets min_size with the size, and has that value until the next command
		next.MinSize = min(next.Size, max(next.MinSize, p.defaultMinSize(next.Size)))
	}
	if !p.poolStaysAvailable(next) {
		return nil, "", false
	}
	return creation, p.describeMovement(placement.Change{Pool: &next}), true
}
