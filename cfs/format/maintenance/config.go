// Package maintenance reads maintenance.cfg, and the record in which each node keeps the progress of
// its drain and its update.
package maintenance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// File is the path of the configuration.
const File = definitions.MaintenanceFile

// The types of sections.
const (
	DrainType  = "drain"
	PolicyType = "policy"
	UpdateType = "update"
)

// The values of on-drain.
const (
	Auto     = "auto"
	Migrate  = "migrate"
	Restart  = "restart"
	Shutdown = "shutdown"
	Block    = "block"
)

// The values of reboot.
const (
	IfNeeded = "if-needed"
	Always   = "always"
	Never    = "never"
)

// DefaultTimeout is for how long a step of an update may wait.
const DefaultTimeout = 30 * time.Minute

// A Config is the content of the file.
type Config struct {
	Drained  []string // nodes
	Update   *Update  // nil if there is none
	Policies []Policy

	// Problems are lines that are not understood. They include unknown keys, because a misspelt
	// selector would apply its section to all guests or nodes.
	Problems []string
}

// An Update is a rolling update. The nodes remember its name, so it runs only once.
type Update struct {
	Name    string
	Nodes   []string // empty for all
	Reboot  string
	Timeout time.Duration
	Paused  bool
}

// Remaining returns the nodes that the update has yet to finish, in their order, given the records of all
// members. Once its last node has closed it there are none, even if another node joins. u may be nil.
func (u *Update) Remaining(records map[string]Record) []string {
	if u == nil {
		return nil
	}
	all := slices.Sorted(maps.Keys(records))
	if slices.ContainsFunc(all, func(node string) bool { return slices.Contains(records[node].Closed, u.Name) }) {
		return nil
	}
	if len(u.Nodes) > 0 {
		all = slices.Clone(u.Nodes)
	}
	return slices.DeleteFunc(all, func(node string) bool {
		r, isMember := records[node]
		return !isMember || slices.Contains(r.Updated, u.Name)
	})
}

// A Policy says how some guests are moved. A guest must fit each selector that is set.
type Policy struct {
	VMIDs, Tags []string
	Pool        string

	OnDrain, Balance string // "" leaves it to the next policy
}

// Parse reads the file.
func Parse(content string) (c Config) {
	parsed := section.Parse(definitions.Maintenance, File, content, true)
	c.Problems = parsed.Warnings
	for _, s := range parsed.Sections {
		c.Problems = append(c.Problems, unknownKeys(s)...)
		value := func(key string) string { return cmp.Or(s.Values[key]...) }
		switch {
		case s.Type == DrainType:
			c.Drained = append(c.Drained, s.ID)
		case s.Stopped:
		case s.Type == PolicyType:
			c.Policies = append(c.Policies, Policy{VMIDs: schema.SplitList(value("vmid")), Tags: schema.SplitList(value("tag")), Pool: value("pool"),
				OnDrain: value("on-drain"), Balance: value("balance")})
		case s.Type == UpdateType && c.Update != nil:
			c.Problems = append(c.Problems, fmt.Sprintf("update %s: there can be only one update; remove the section of %s", s.ID, c.Update.Name))
		case s.Type == UpdateType:
			seconds, _ := strconv.Atoi(value("timeout")) // 0 if it is not set
			c.Update = &Update{Name: s.ID, Nodes: schema.SplitList(value("nodes")), Reboot: cmp.Or(value("reboot"), IfNeeded),
				Timeout: cmp.Or(time.Duration(seconds)*time.Second, DefaultTimeout), Paused: schema.IsTrue(value("pause"), false)}
		}
	}
	return c
}

func unknownKeys(s section.Parsed) (problems []string) {
	kind := definitions.Maintenance.Types[s.Type]
	if kind == nil {
		return []string{fmt.Sprintf("%s %s: unknown type of section", s.Type, s.ID)}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		if _, isKnown := kind.Options[key]; !isKnown {
			problems = append(problems, fmt.Sprintf("%s %s: unknown key '%s'", s.Type, s.ID, key))
		}
	}
	return problems
}

// PolicyOf returns the settings of a guest. Each comes from the first policy that fits and has it.
func (c Config) PolicyOf(vmid uint32, tags []string, pool string) (onDrain string, balance bool) {
	var balancing string
	for _, p := range c.Policies {
		if p.fits(vmid, tags, pool) {
			onDrain, balancing = cmp.Or(onDrain, p.OnDrain), cmp.Or(balancing, p.Balance)
		}
	}
	return cmp.Or(onDrain, Auto), schema.IsTrue(balancing, false)
}

func (p Policy) fits(vmid uint32, tags []string, pool string) bool {
	hasVMID := len(p.VMIDs) == 0 || slices.Contains(p.VMIDs, fmt.Sprint(vmid))
	hasTag := len(p.Tags) == 0 || slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(p.Tags, tag) })
	return hasVMID && hasTag && cmp.Or(p.Pool, pool) == pool
}

// Balances reports whether a policy asks for balancing.
func (c Config) Balances() bool {
	return slices.ContainsFunc(c.Policies, func(p Policy) bool { return schema.IsTrue(p.Balance, false) })
}
