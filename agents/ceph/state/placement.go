package state

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A RuleStep is one step of a CRUSH rule: take a bucket, choose Num units of a type, or emit.
type RuleStep struct {
	Op   string
	Item string `json:"item_name"` // of take: BUCKET, or BUCKET~CLASS
	Num  int    // 0 or less counts from the pool's size
	Type string
}

// SimpleRule returns the steps of a rule that "osd crush rule create-replicated" makes below the root default.
func SimpleRule(domain, class string) []RuleStep {
	return []RuleStep{{Op: "take", Item: strings.TrimSuffix("default~"+class, "~")}, {Op: "chooseleaf_firstn", Type: domain}, {Op: "emit"}}
}

// A Target is an OSD that can take data, with its position in the CRUSH map.
type Target struct {
	OSD     OSD
	Class   string
	Buckets map[string]string // the names of those above it, by type
}

// Targets returns the OSDs that are up and in.
func (c *Cluster) Targets() (targets []Target) {
	for _, o := range c.OSDMap.OSDs {
		if o.Up == 0 || o.In == 0 {
			continue
		}
		t := Target{o, c.Crush.Class(o.Number), map[string]string{"osd": strconv.Itoa(o.Number)}}
		for b, ok := c.Crush.parent(o.Number); ok; b, ok = c.Crush.parent(b.ID) {
			t.Buckets[b.Type] = b.Name
		}
		targets = append(targets, t)
	}
	return targets
}

// CountReplicas returns how many of a pool's size replicas a rule can place on the targets, for
// the placement group that fares worst.
func CountReplicas(steps []RuleStep, size int, targets []Target) int {
	count := 0
	for i, s := range steps {
		if s.Op != "take" {
			continue
		}
		bucket, class, _ := strings.Cut(s.Item, "~")
		below := slices.DeleteFunc(slices.Clone(targets), func(t Target) bool {
			isBelow := slices.Contains(slices.Collect(maps.Values(t.Buckets)), bucket)
			isOfClass := class == "" || t.Class == class
			return !isBelow || !isOfClass
		})
		count += countChosen(steps[i+1:], size, below)
	}
	return min(count, size)
}

// countChosen follows the steps up to the next emit.
func countChosen(steps []RuleStep, size int, targets []Target) int {
	if len(steps) == 0 || steps[0].Op == "emit" {
		return min(1, len(targets))
	}
	s := steps[0]
	if !strings.HasPrefix(s.Op, "choose") {
		return countChosen(steps[1:], size, targets)
	}
	units := map[string][]Target{}
	for _, t := range targets {
		if name, isInUnit := t.Buckets[s.Type]; isInUnit {
			units[name] = append(units[name], t)
		}
	}
	var counts []int
	for _, inUnit := range units {
		counts = append(counts, countChosen(steps[1:], size, inUnit))
	}
	slices.Sort(counts)
	if s.Num <= 0 {
		s.Num = max(0, s.Num+size)
	}
	total := 0
	for _, n := range counts[:min(s.Num, len(counts))] {
		total += n
	}
	return total
}
