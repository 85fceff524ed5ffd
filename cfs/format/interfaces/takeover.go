package interfaces

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// addressOption matches the options besides Option.IsAddressing that belong with an address.
	addressOption = regexp.MustCompile(`^(metric|pointopoint|scope|dns-.*|accept-ra|autoconf|privext|dad-.*|hostname|client|vendor|leasetime|request-prefix|ip6?-forward|vrf)$`)
	// routeCommand matches commands that add or delete addresses, routes or routing rules.
	routeCommand = regexp.MustCompile(`^(\S*/)?(ip( -[46])? (a|addr|address|r|ro|route|ru|rule)|route) `)
)

func (o Option) movesWithAddress() bool {
	return o.IsAddressing() || addressOption.MatchString(o.Key) || o.IsCommand() && routeCommand.MatchString(strings.Join(strings.Fields(o.Value), " "))
}

func (s *Stanza) hasAddress() bool {
	return s.Method == "dhcp" || s.Method == "auto" || s.Get("address") != ""
}

// HasAddress reports whether a stanza of the interface has an address, or gets one automatically.
func (i *Interface) HasAddress() bool { return slices.ContainsFunc(i.Stanzas, (*Stanza).hasAddress) }

// MoveAddresses returns the text that the file was parsed from, with the addresses, gateways, DHCP,
// routes and aliases of a port in new stanzas of its bridge or bond, which starts at boot. Lines of
// sourced files are copied; they have no effect on a port.
func (f *File) MoveAddresses(port, to string) (string, error) {
	e := f.newEditor()
	start := func(name string) {
		if i := f.Interfaces[name]; (i == nil || !i.Autostart) && !slices.Contains(e.appended, "auto "+name) {
			e.appended = append(e.appended, "auto "+name)
		}
	}
	var aliases []*Stanza
	for _, s := range f.Stanzas {
		if strings.HasPrefix(s.Name, port+":") {
			aliases = append(aliases, s)
		} else if s.Name == port && (s.hasAddress() || s.has(Option.movesWithAddress)) {
			start(to)
			e.moveStanza(s, port, to)
		}
	}
	for _, s := range aliases {
		if f.Interfaces[s.Name].Autostart {
			start(to + s.Name[len(port):])
		}
		e.moveStanza(s, port, to)
		e.unlist(s.Name, func(s statement) bool { return s.file == "" })
	}
	return e.result()
}

func (e *editor) moveStanza(s *Stanza, port, to string) {
	isAlias, isOwn := s.Name != port, s.header.file == ""
	var moved []string
	for _, o := range s.Lines {
		if !isAlias && !o.movesWithAddress() {
			continue
		}
		moved = append(moved, namedInterface.ReplaceAllStringFunc(o.text, func(word string) string {
			if o.IsCommand() && (word == port || strings.HasPrefix(word, port+":")) {
				return to + word[len(port):]
			}
			return word
		}))
		if isOwn && !o.isInherited {
			e.replace(port, o.statement)
		}
	}
	e.appendStanza(strings.TrimSpace("iface "+to+s.Name[len(port):]+" "+s.Family+" "+s.Method), moved)
	isFurther := s != e.Interfaces[s.Name].Stanzas[0]
	switch {
	case !isOwn:
	case isAlias, isFurther && len(moved) == len(s.Lines) && len(s.comments) == 0:
		e.deleteStanza(s)
	case s.Family != Any:
		e.setHeader(s, s.Family, "manual")
	}
}
