package keeper

import (
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
)

// prepareFirewall keeps the security groups, IP sets and aliases that a save takes out of a rule
// file while a rule names them. They stay until they are defined again, because the file with that
// rule may be removed and put back.
func (k *Keeper) prepareFirewall(s save) (finish func() error, err error) {
	scope, _ := firewall.ScopeOf(s.path)
	if scope != firewall.Cluster && scope != firewall.Guest {
		return nothing, nil
	}
	path, defined := kept.Vanished.Path(s.path), map[string]bool{}
	for _, d := range definitionsOf(scope, s.after) {
		defined[d.id()] = true
	}
	var leaving []definition
	for _, d := range definitionsOf(scope, s.before) {
		if !defined[d.id()] {
			leaving = append(leaving, d)
		}
	}
	if leaving == nil && k.read(path) == "" {
		return nothing, nil
	}
	words := map[string]bool{}
	if leaving != nil {
		words = k.wordsOfRules(scope, s)
	}
	if old := k.read(path); len(old) < maxVanished {
		addWords(words, strings.ReplaceAll(old, "]", " "))
	} else if leaving == nil {
		words = k.wordsOfRules(scope, s)
	}
	err = k.edit(path, func(old string) (string, error) {
		return stillNamed(append(definitionsOf(scope, old), leaving...), words, nil)
	})
	return func() error {
		return k.edit(path, func(old string) (string, error) { return stillNamed(definitionsOf(scope, old), words, defined) })
	}, err
}

// maxVanished is the size in bytes from which definitions are dropped that no rule names any more.
const maxVanished = layout.MaxFile / 2

// A definition is a security group, an IP set or an alias.
type definition struct {
	kind, name string // in lower case
	text       string // with a section header
}

func (d definition) id() string { return d.kind + " " + d.name }

// definitionsOf returns the definitions of a rule file. Those of the same name are in the order in
// which the last one counts.
func definitionsOf(scope firewall.Scope, content string) (all []definition) {
	d, lines := firewall.ParseFragment(scope, "", content), strings.Split(content, "\n")
	line := func(number int) string { return strings.TrimSpace(lines[number-1]) + "\n" }
	for _, a := range d.Aliases {
		all = append(all, definition{"alias", a.Name, "[ALIASES]\n" + line(a.Line)})
	}
	for _, set := range d.IPSets {
		text := []string{"[IPSET " + set.Name + "]\n"}
		for _, e := range set.Entries {
			text = append(text, line(e.Line))
		}
		all = append(all, definition{"ipset", set.Name, strings.Join(text, "")})
	}
	for _, g := range d.Groups {
		text := []string{"[group " + g.Name + "]\n"}
		for _, r := range g.Rules {
			text = append(text, line(r.Line))
		}
		all = append(all, definition{"group", g.Name, strings.Join(text, "")})
	}
	return all
}

// stillNamed returns a file of the definitions whose names are among the words or in another
// such definition, but for those that exist again.
func stillNamed(all []definition, words, exist map[string]bool) (string, error) {
	newest := map[string]definition{}
	for _, d := range all {
		newest[d.id()] = d
	}
	indirect, content := map[string]bool{}, ""
	for _, kind := range []string{"group", "ipset", "alias"} { // each names only those that follow
		texts := ""
		for _, d := range all {
			if last, ok := newest[d.id()]; ok && d.kind == kind && !exist[d.id()] && (words[d.name] || indirect[d.name]) {
				texts += last.text
				delete(newest, d.id())
			}
		}
		addWords(indirect, texts)
		content = texts + content
	}
	if len(content) > layout.MaxFile { // rules without a last meaning fail closed
		content = ""
	}
	return orRemove(content)
}

// wordsOfRules returns the words of the rule files that can name what a saved file defines. A file
// that is removed counts with what it held, since it may be written again at once.
func (k *Keeper) wordsOfRules(scope firewall.Scope, s save) map[string]bool {
	words := map[string]bool{}
	if addWords(words, s.after); s.removes {
		addWords(words, s.before)
	}
	if scope != firewall.Cluster {
		return words
	}
	for _, path := range k.ruleFiles() {
		if path != s.path && path != kept.Vanished.Path(s.path) {
			addWords(words, k.read(path))
		}
	}
	return words
}

// ruleFiles returns the paths that can have firewall rules, including those of kept definitions.
func (k *Keeper) ruleFiles() (paths []string) {
	for _, dir := range []string{"firewall", "sdn/firewall", "nodes", kept.Dir} {
		parent, ok := k.Tree.Lookup(dir)
		if !ok {
			continue
		}
		for _, e := range k.Tree.List(parent.Inode) {
			path := dir + "/" + e.Name
			if dir == "nodes" {
				path += "/host.fw"
			}
			if strings.HasSuffix(path, ".fw") {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// addWords adds all that could be a name in the lines of a rule file, but for comments.
func addWords(words map[string]bool, content string) {
	for line := range strings.Lines(strings.ToLower(content)) {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsFuncSeq(line, func(r rune) bool { return strings.ContainsRune(" \t\r\n+/,!|", r) }) {
			words[word] = true
		}
	}
}
