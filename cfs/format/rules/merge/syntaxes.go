package merge

import (
	"fmt"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// syntaxOf returns nil for a file without objects and keys.
func syntaxOf(path string) syntax {
	f, isListed := format.FileOf(path)
	g, isGuest := layout.GuestOf(path)
	_, isFirewall := firewall.ScopeOf(path)
	switch {
	case !isListed:
		return nil
	case f.Sections != nil:
		return sectionTagger(f.Sections)
	case path == guest.ProfilesFile:
		return sectionTagger(guest.ProfileSections)
	case path == user.File:
		return users{}
	case isGuest:
		return settingsTagger(guest.Keys(g.Kind))
	case path == datacenter.File:
		return settingsTagger(definitions.Datacenter)
	case path == definitions.GitOpsFile:
		return settingsTagger(definitions.GitOps)
	case f.Pattern == "nodes/{node}/config":
		return settingsTagger(definitions.Node)
	case isFirewall:
		return tagger(tagFirewall)
	case f.Pattern == hostfiles.Path("{node}", hostfiles.Interfaces):
		return tagger(tagInterfaces)
	}
	return nil
}

// sectionTagger reads "type: id" and the indented "key value" lines below it.
func sectionTagger(d *section.Definition) tagger {
	return func(lines []string) []tag {
		tags := make([]tag, len(lines))
		for _, s := range section.ParseDocument(strings.Join(lines, ""), d.Bare).Sections {
			o := &object{name: fmt.Sprintf("section '%s'", s.ID), kind: s.Type}
			if d.IDsByType {
				o.name = fmt.Sprintf("section '%s: %s'", s.Type, s.ID)
			}
			tags[s.Line-1] = tag{object: o, isHeader: true}
			for _, e := range s.Entries {
				p, isKnown := d.Property(s.Type, e.Key)
				isList := isKnown && p.Type == "array"
				tags[e.Line-1] = tag{object: o, key: e.Key, meaning: e.Value, isList: isList, rule: p}
			}
		}
		return tags
	}
}

func settingsTagger(keys schema.Keys) tagger {
	return func(lines []string) []tag { return tagSettings(lines, keys) }
}

// tagSettings reads "key: value" lines, and the [sections] that a guest's file has.
func tagSettings(lines []string, keys schema.Keys) []tag {
	tags, o := make([]tag, len(lines)), &object{isContainer: true}
	for i, line := range lines {
		line = strings.TrimSpace(line)
		key, value, _ := strings.Cut(line, ":")
		switch {
		case line == "":
		case line[0] == '[':
			name := strings.Trim(line, "[]")
			isSnapshot := !strings.Contains(name, ":") && !strings.EqualFold(name, "pending")
			o = &object{name: "section [" + name + "]", isContainer: !isSnapshot}
			tags[i] = tag{object: o, isHeader: true}
		case line[0] == '#':
			tags[i] = tag{object: o, key: "description", isList: true}
		case strings.HasPrefix(line, "lxc."):
			tags[i] = tag{object: o, key: "lxc.*", isList: true}
		default:
			tags[i] = tag{object: o, key: strings.ToLower(key), meaning: strings.TrimSpace(value), rule: keys[strings.ToLower(key)]}
		}
	}
	return tags
}

// tagFirewall reads options, aliases and the members of IP sets by their first word, and rules as a list.
func tagFirewall(lines []string) []tag {
	tags, o := make([]tag, len(lines)), &object{isContainer: true}
	for i, line := range lines {
		line = normalize(line)
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			title, comment, _ := strings.Cut(line[1:], "]")
			kind, name, _ := strings.Cut(strings.ToLower(strings.TrimSpace(title)), " ")
			o = &object{name: "[" + strings.TrimSpace(strings.ToUpper(kind)+" "+name) + "]", kind: kind, isContainer: name == ""}
			if tags[i] = (tag{object: o, isHeader: true}); name != "" {
				tags[i].key, tags[i].meaning = "comment", comment
			}
		case o.kind == "rules" || o.kind == "group":
			tags[i] = tag{object: o, key: rulesKey, isList: true}
		case o.kind == "options":
			key, value, _ := strings.Cut(line, ":")
			tags[i] = tag{object: o, key: strings.ToLower(key), meaning: strings.TrimSpace(value)}
		default:
			key, _, _ := strings.Cut(strings.TrimLeft(line, "! "), " ")
			tags[i] = tag{object: o, key: strings.ToLower(key), meaning: line}
		}
	}
	return tags
}

// tagInterfaces reads the stanzas of interfaces(5). A line such as "auto vmbr0" is an object of its own.
func tagInterfaces(lines []string) []tag {
	tags, o := make([]tag, len(lines)), &object{isContainer: true}
	for i, line := range lines {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0][0] == '#':
		case i > 0 && tags[i-1].key != "" && !tags[i-1].isHeader && strings.HasSuffix(withoutEnd(lines[i-1]), `\`):
			tags[i] = tags[i-1]
			tags[i].meaning = normalize(line)
		case words[0] == "iface":
			name := words[:min(len(words), 3)]
			o = &object{name: "'" + strings.Join(name, " ") + "'"}
			tags[i] = tag{object: o, isHeader: true, key: "method", meaning: strings.Join(words[len(name):], " ")}
		case words[0] == "auto", strings.HasPrefix(words[0], "allow-"), strings.HasPrefix(words[0], "source"):
			o = &object{name: "'" + normalize(line) + "'"}
			tags[i] = tag{object: o, isHeader: true}
		default:
			isCommand := strings.HasSuffix(words[0], "up") || strings.HasSuffix(words[0], "down")
			tags[i] = tag{object: o, key: words[0], meaning: normalize(line), isList: isCommand && !strings.Contains(line, `\`)}
		}
	}
	return tags
}
