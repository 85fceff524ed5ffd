package interfaces

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"etcpve/cfs/format/text"
)

// A statement is a line with the lines that continue it, without blanks around it.
type statement struct {
	file         string // the sourced file that has it; "" for the main file
	number, last int    // of its first and last line
	text         string
	word, rest   string
	hasComment   bool // text ends in one, which rest lacks
}

func statements(content string) (all []statement) {
	before, first, last := "", 0, 0
	end := func(line string) {
		word, _, _ := strings.Cut(strings.ReplaceAll(line, "\t", " "), " ")
		rest := strings.TrimSpace(strings.ReplaceAll(line[len(word):], "\t", " "))
		s := statement{number: first, last: last, text: line, word: word, rest: rest}
		if value, found := cutComment(rest); found && s.mayEndInComment() {
			s.rest, s.hasComment = strings.TrimSpace(value), true
		}
		all = append(all, s)
		before, first = "", 0
	}
	for _, line := range text.Lines(content) {
		first, last = cmp.Or(first, line.Number), line.Number
		words := before + strings.TrimSpace(line.Words())
		if isContinued(words) {
			before = strings.TrimSuffix(words, `\`)
		} else {
			end(strings.TrimSpace(words)) // a blank line may follow a backslash
		}
	}
	end(strings.TrimSpace(before))
	return all
}

// cutComment returns the text before a '#' that follows any kind of blank.
func cutComment(words string) (before string, found bool) {
	for i, r := range words {
		if unicode.IsSpace(r) && strings.HasPrefix(words[i+utf8.RuneLen(r):], "#") {
			return words[:i], true
		}
	}
	return words, false
}

// isContinued reports whether a line, without blanks around it, goes on in the next one.
func isContinued(line string) bool {
	return strings.HasSuffix(line, `\`) && !strings.HasPrefix(line, "#")
}

// mayEndInComment reports whether the statement takes only names, numbers and addresses. Classic
// ifupdown passes those to a shell, so people write comments after them.
func (s statement) mayEndInComment() bool {
	isPlain := names[s.option()] != "" || plainOption.MatchString(s.option()) && s.word != "alias"
	return isPlain || s.word == "iface" || s.startsInterfaces()
}

// WithoutTrailingComment returns a line without a comment after its value, which ifupdown2 takes for
// a part of the value.
func WithoutTrailingComment(line string) string {
	s := statements(line)[0]
	if !s.hasComment {
		return line
	}
	return line[:strings.Index(line, s.word)] + s.word + " " + s.rest + "\n"
}

func (s statement) isComment() bool { return strings.HasPrefix(s.text, "#") }

// startsInterfaces reports whether the statement lists interfaces to bring up.
func (s statement) startsInterfaces() bool {
	return s.word == "auto" || strings.HasPrefix(s.word, "allow-")
}

// startsAtBoot reports whether the statement lists interfaces that the boot brings up.
func (s statement) startsAtBoot() bool {
	return slices.Contains([]string{"auto", "allow-auto", "allow-ovs", "allow-hotplug"}, s.word)
}

func (s statement) isSource() bool { return s.word == "source" || s.word == "source-directory" }

// endsStanza reports whether the statement is a keyword of ifupdown. Empty lines end no stanza.
func (s statement) endsStanza() bool {
	return s.startsInterfaces() || s.isSource() || slices.Contains([]string{"iface", "mapping", "rename", "no-auto-down", "no-scripts"}, s.word)
}

// option returns the first word in the spelling with hyphens.
func (s statement) option() string { return strings.ReplaceAll(s.word, "_", "-") }

// eachStatement calls visit with each statement and the interface whose stanza it is in, or "".
func eachStatement(content string, visit func(name string, s statement)) {
	name := ""
	for _, s := range statements(content) {
		if s.word == "iface" {
			name, _, _ = strings.Cut(s.rest, " ")
		} else if s.endsStanza() {
			name = ""
		}
		visit(name, s)
	}
}

// A Stanza is an "iface" line with its options. An interface can have several, also of one family,
// and ifupdown applies all of them.
type Stanza struct {
	Name   string
	Family string
	Method string   // "" if the line has no family
	Lines  []Option // in the order of the file, after those of a template

	header   statement
	comments []statement // those before the first empty line, which the API shows
	blockEnd int         // the last line before the first empty line
	end      int         // the last line of the last option, or blockEnd
}

// An Option is a line of a stanza.
type Option struct {
	Key   string // with hyphens for underscores
	Value string

	statement
	isInherited bool
}

// Get returns the last value of an option, or "".
func (s *Stanza) Get(key string) string {
	for _, o := range slices.Backward(s.Lines) {
		if o.Key == key {
			return o.Value
		}
	}
	return ""
}

func (s *Stanza) has(matches func(Option) bool) bool { return slices.ContainsFunc(s.Lines, matches) }

// IsAddressing reports whether the option gives an interface an address or its default gateway.
func (o Option) IsAddressing() bool {
	return slices.Contains([]string{"address", "netmask", "broadcast", "gateway"}, o.Key)
}

// IsSetting reports whether the option describes the link as a whole and is in Interface.Set.
func (o Option) IsSetting() bool { return names[o.Key] != "" && !o.IsAddressing() }

// IsCommand reports whether the option is a command for the shell.
func (o Option) IsCommand() bool {
	return slices.Contains([]string{"pre-up", "up", "post-up", "pre-down", "down", "post-down"}, o.Key)
}

// suffix returns that of the API's name for an addressing option of the stanza.
func (s *Stanza) suffix(o Option) string {
	isAddress := o.Key == "address" || o.Key == "gateway"
	switch {
	case strings.Contains(o.Value, ":"):
		return "6"
	case isAddress:
		return ""
	}
	return suffix(s.Family)
}

// canAddress reports whether the stanza is for the IP version with a suffix.
func (s *Stanza) canAddress(end string) bool { return s.Family == Any || suffix(s.Family) == end }

// addressStanza returns the stanza whose method and address the API shows for an IP version: the
// first that has an address, or else the first with another method than manual. It may be nil.
func (i *Interface) addressStanza(end string) *Stanza {
	for _, fits := range []func(*Stanza) bool{
		func(s *Stanza) bool {
			return s.has(func(o Option) bool { return o.Key == "address" && s.suffix(o) == end })
		},
		func(s *Stanza) bool { return s.Method != "" && s.Method != "manual" },
		func(*Stanza) bool { return true },
	} {
		for _, s := range i.Stanzas {
			if s.canAddress(end) && fits(s) {
				return s
			}
		}
	}
	return nil
}

// HasOption reports whether a stanza of the interface has an option that begins with a prefix.
func (i *Interface) HasOption(prefix string) bool {
	return slices.ContainsFunc(i.Stanzas, func(s *Stanza) bool {
		return s.has(func(o Option) bool { return strings.HasPrefix(o.Key, prefix) })
	})
}

// NeedsIfupdown returns why only ifupdown and its helper programs can bring the interface up, or "".
func (i *Interface) NeedsIfupdown() string {
	if i.HasOption("wpa-") || i.HasOption("wireless-") {
		return "wireless cards are left to ifupdown"
	}
	for _, s := range i.Stanzas {
		if slices.Contains(otherMethods, s.Method) {
			return "the method " + s.Method + " is left to ifupdown"
		}
	}
	return ""
}

// lacksNetmask reports whether the stanza has a single IPv4 address, and nothing gives its length.
func (s *Stanza) lacksNetmask() bool {
	addresses := slices.DeleteFunc(slices.Clone(s.Lines), func(o Option) bool { return o.Key != "address" })
	if len(addresses) != 1 || s.Get("netmask")+s.Get("pointopoint") != "" {
		return false
	}
	return !strings.ContainsAny(addresses[0].Value, "/:") && addresses[0].Value != "0.0.0.0"
}

// UseClassicDefaults fills in what classic ifupdown does, unlike ifupdown2: an IPv4 address without a
// netmask gets that of its class, and a port without an MTU that of its bridge.
func (f *File) UseClassicDefaults() {
	for _, i := range f.Interfaces {
		for _, port := range List(i.Set["bridge_ports"]) {
			if p := f.Interfaces[port]; p != nil && p.Type != VLAN && hasMTU(i) && !hasMTU(p) {
				p.Set["mtu"] = i.Set["mtu"]
			}
		}
	}
	for _, s := range f.Stanzas {
		if s.Family != IPv4 || s.Method != "static" || !s.lacksNetmask() {
			continue
		}
		first, _, _ := strings.Cut(s.Get("address"), ".")
		length := "24"
		if isBetween(first, 0, 127) {
			length = "8"
		} else if isBetween(first, 128, 191) {
			length = "16"
		}
		s.Lines = append(s.Lines, Option{Key: "netmask", Value: length, isInherited: true})
	}
}
