// Package inherited lists the firewall lines that named a missing group, IP set or alias when a
// database of Proxmox VE, or of release 7086ebe3 or older, was first opened.
//
// Those versions skip such a line. It stays skipped, so that an upgrade cuts no guest off. Every
// other line with a missing name fails closed.
package inherited

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/sdn"
)

// File has the list. It is written once and never changes.
const File = kept.Dir + "/inherited-rules"

const fileFormat = 1

// IsOlderTree reports whether all rules of a tree are from a version that skips missing names.
// Release 27571de9 was the first to fail closed, and the first to keep holder records.
func IsOlderTree(exists func(path string) bool) bool { return !exists(File) && !exists(holding.Dir) }

// Lines are rules and entries of IP sets. A nil *Lines has none.
type Lines struct {
	Format int                 `json:"format"`
	ByFile map[string][]string `json:"lines"` // by base name, which stays when a node is renamed
}

// All has every line. It stands for the list of an older tree until File is written.
var All = &Lines{}

// Parse reads File.
func Parse(content []byte) (*Lines, error) {
	l := &Lines{}
	if err := json.Unmarshal(content, l); err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	if l.Format != fileFormat {
		return nil, fmt.Errorf("%s has the unknown format %d; a newer release may have written it", File, l.Format)
	}
	return l, nil
}

// String returns the content of File.
func (l *Lines) String() string {
	content, _ := json.Marshal(l) // plain data
	return string(content) + "\n"
}

// HasRule reports whether a rule of a file is in the list. Its position and comment do not matter.
func (l *Lines) HasRule(d *firewall.Document, r firewall.Rule) bool {
	return l != nil && l.has(d, ruleText(r))
}

// HasEntry reports whether an entry of an IP set is in the list.
func (l *Lines) HasEntry(d *firewall.Document, set firewall.IPSet, e firewall.Entry) bool {
	return l != nil && l.has(d, entryText(set, e))
}

func (l *Lines) has(d *firewall.Document, text string) bool {
	return l == All || slices.Contains(l.ByFile[path.Base(d.File)], text)
}

func ruleText(r firewall.Rule) string {
	r.Comment = ""
	return strings.ToLower(r.String())
}

func entryText(set firewall.IPSet, e firewall.Entry) string {
	if e.Negated {
		return "ipset " + set.Name + " !" + e.Address.Alias
	}
	return "ipset " + set.Name + " " + e.Address.Alias
}

// Find returns the lines of some rule files that use a name which is not defined above them.
// Cluster is cluster.fw, and applied the applied SDN configuration.
func Find(files []*firewall.Document, cluster *firewall.Document, applied *sdn.Config) *Lines {
	l := &Lines{Format: fileFormat, ByFile: map[string][]string{}}
	for _, d := range files {
		name, known := path.Base(d.File), names{d, cluster, applied}
		rules := slices.Clone(d.Rules)
		for _, g := range d.Groups {
			rules = append(rules, g.Rules...)
		}
		for _, r := range rules {
			if r.Enabled && r.Invalid == nil && !known.resolveRule(r) {
				l.ByFile[name] = append(l.ByFile[name], ruleText(r))
			}
		}
		for _, set := range d.IPSets {
			for _, e := range set.Entries {
				if !known.resolve(e.Address, e.Line) {
					l.ByFile[name] = append(l.ByFile[name], entryText(set, e))
				}
			}
		}
	}
	return l
}

// names are what the lines of one file can refer to.
type names struct {
	own, cluster *firewall.Document
	applied      *sdn.Config
}

func (n names) resolveRule(r firewall.Rule) bool {
	if r.Type == "group" {
		_, exists := n.cluster.Group(r.Action)
		return exists
	}
	for _, spec := range []string{r.Source, r.Dest} {
		if a, err := firewall.ParseAddress(spec); spec != "" && err == nil && !n.resolve(a, r.Line) {
			return false
		}
	}
	return true
}

func (n names) resolve(a firewall.Address, line int) bool {
	if a.Where == firewall.SDN {
		vnet, _, _ := strings.Cut(a.Set, "-")
		_, exists := n.applied.VNet(vnet)
		return exists || strings.HasPrefix(a.Set, sdn.GuestSetPrefix)
	}
	if a.Set == "" && a.Alias == "" || a.IsBuiltin() {
		return true
	}
	if own := n.own.DefinedAt(a); own > 0 && own < line {
		return true
	}
	return n.own.Scope != firewall.Cluster && a.Where != firewall.InGuest && n.cluster.DefinedAt(a) > 0
}
