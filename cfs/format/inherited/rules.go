package inherited

import (
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
)

// EarlierRulesFile is where releases up to 2027.1.8 have listed the skipped firewall rules. It is only read.
const EarlierRulesFile = kept.Dir + "/inherited-rules"

const earlierRulesFormat = 1

func parseEarlierRules(content string) (entries []Entry, err error) {
	var file struct {
		Format int                 `json:"format"`
		ByFile map[string][]string `json:"lines"`
	}
	if err := json.Unmarshal([]byte(content), &file); err != nil {
		return nil, fmt.Errorf("%s: %w", EarlierRulesFile, err)
	}
	if file.Format != earlierRulesFormat {
		return nil, fmt.Errorf("%s has the unknown format %d", EarlierRulesFile, file.Format)
	}
	for name, lines := range file.ByFile {
		for _, line := range lines {
			entries = append(entries, Entry{SkippedRule, ofRuleFile(name, line)})
		}
	}
	return entries, nil
}

// OfRule returns the name of a firewall rule, which does not depend on its position and comment.
func OfRule(d *firewall.Document, r firewall.Rule) string {
	r.Comment = ""
	return ofRuleFile(path.Base(d.File), strings.ToLower(r.String()))
}

// OfSetEntry returns the name of an entry of an IP set that names an alias.
func OfSetEntry(d *firewall.Document, set firewall.IPSet, e firewall.Entry) string {
	alias := e.Address.Alias
	if e.Negated {
		alias = "!" + alias
	}
	return ofRuleFile(path.Base(d.File), "ipset "+set.Name+" "+alias)
}

// ofRuleFile names a line by the base name of its file, which stays when a node is renamed.
func ofRuleFile(name, line string) string {
	if vmid, ok := layout.FirewallOf("firewall/" + name); ok {
		return OfGuest(vmid, line)
	}
	return name + "/" + line
}

// SkipsRule reports whether a rule is skipped if a name in it is missing.
func (l *List) SkipsRule(d *firewall.Document, r firewall.Rule) bool {
	return l.mayHave(SkippedRule) && l.Has(SkippedRule, OfRule(d, r))
}

// SkipsSetEntry reports whether an entry of an IP set is skipped if its alias is missing.
func (l *List) SkipsSetEntry(d *firewall.Document, set firewall.IPSet, e firewall.Entry) bool {
	return l.mayHave(SkippedRule) && l.Has(SkippedRule, OfSetEntry(d, set, e))
}

// mayHave saves naming each of many objects if the list is empty.
func (l *List) mayHave(kind Kind) bool {
	return l != nil && (len(l.entries) > 0 || !l.IsRecorded(kind))
}
