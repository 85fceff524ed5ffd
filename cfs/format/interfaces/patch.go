package interfaces

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// An editor collects changes of single lines of the main file, by line number.
type editor struct {
	*File
	lines         []text.Line
	replaced      map[int][]string // an empty list deletes the line
	before, after map[int][]string
	appended      []string
	unlisted      map[statement][]string // names to take out of "auto" and "allow-" lines
	err           error
}

func (f *File) newEditor() *editor {
	return &editor{File: f, lines: text.Lines(f.content), replaced: map[int][]string{}, before: map[int][]string{}, after: map[int][]string{}, unlisted: map[statement][]string{}}
}

// replace puts lines in the place of a statement of an interface. It refuses one of a sourced file.
func (e *editor) replace(name string, s statement, lines ...string) {
	if s.file != "" {
		e.err = cmp.Or(e.err, error(&Error{name, "iface", fmt.Sprintf("is configured in %s, line %d; change it there", s.file, s.number)}))
		return
	}
	e.replaceLines(s.number, s.last, lines...)
}

func (e *editor) replaceLines(first, last int, lines ...string) {
	for n := first; n <= last; n++ {
		e.replaced[n] = nil
	}
	e.replaced[first] = lines
}

// replaceOption keeps the indentation of an option.
func (e *editor) replaceOption(name string, o Option, lines ...string) {
	if o.isInherited {
		e.err = cmp.Or(e.err, error(&Error{name, o.Key, "is inherited from a template; change it there"}))
		return
	}
	e.replace(name, o.statement, e.indentLike(o.statement, lines)...)
}

func (e *editor) indentLike(s statement, lines []string) (indented []string) {
	indent := "\t"
	if s.file == "" && s.number > 0 {
		line := e.lines[s.number-1].Text
		indent = line[:len(line)-len(strings.TrimLeft(line, " \t"))]
	}
	for _, line := range lines {
		indented = append(indented, indent+line)
	}
	return indented
}

// addOptions adds lines to a stanza, after its last option that is not a command or the like.
func (e *editor) addOptions(s *Stanza, lines ...string) {
	if len(lines) == 0 {
		return
	}
	if s.header.file != "" {
		e.appendStanza("iface "+s.Name+" "+cmp.Or(s.Family, IPv4)+" manual", lines)
		return
	}
	at, like := s.header, statement{}
	for _, o := range s.Lines {
		if !o.isInherited {
			if like = o.statement; names[o.Key] != "" {
				at = o.statement
			}
		}
	}
	e.after[at.last] = append(e.after[at.last], e.indentLike(like, lines)...)
}

func (e *editor) appendStanza(header string, options []string) {
	e.appended = append(append(append(e.appended, header), e.indentLike(statement{}, options)...), "")
}

// setHeader gives a stanza another method. Words after the method stay.
func (e *editor) setHeader(s *Stanza, family, method string) {
	words := strings.Fields(s.header.text)
	e.replace(s.Name, s.header, strings.Join(append([]string{"iface", s.Name, family, method}, words[min(4, len(words)):]...), " "))
}

// deleteStanza also deletes the empty line after a stanza.
func (e *editor) deleteStanza(s *Stanza) {
	if e.replace(s.Name, s.header); s.header.file != "" {
		return
	}
	last := s.end
	if last < len(e.lines) && strings.TrimSpace(e.lines[last].Text) == "" {
		last++
	}
	e.replaceLines(s.header.number, last)
}

// unlist takes an interface out of the lines that start interfaces.
func (e *editor) unlist(name string, from func(statement) bool) {
	for _, s := range e.starts {
		if from(s) && slices.Contains(strings.Fields(s.rest), name) {
			e.unlisted[s] = append(e.unlisted[s], name)
			left := slices.DeleteFunc(strings.Fields(s.rest), func(other string) bool { return slices.Contains(e.unlisted[s], other) })
			if e.replace(name, s); len(left) > 0 {
				e.replace(name, s, s.word+" "+strings.Join(left, " "))
			}
		}
	}
}

// result returns the file with the changes. New lines end as the file's do.
func (e *editor) result() (string, error) {
	var b strings.Builder
	end := "\n"
	if strings.Contains(e.content, "\r\n") {
		end = "\r\n"
	}
	if strings.HasPrefix(e.content, "\ufeff") {
		b.WriteString("\ufeff")
	}
	last := text.Line{End: end}
	write := func(lines ...string) {
		for _, line := range lines {
			if last.End == "" {
				b.WriteString(end)
			}
			last = text.Line{Text: line, End: end}
			b.WriteString(last.Raw())
		}
	}
	for _, l := range e.lines {
		write(e.before[l.Number]...)
		if lines, isReplaced := e.replaced[l.Number]; isReplaced {
			write(lines...)
		} else {
			last = l
			b.WriteString(l.Raw())
		}
		write(e.after[l.Number]...)
	}
	if len(e.appended) > 0 && strings.TrimSpace(last.Text) != "" {
		write("")
	}
	write(e.appended...)
	return b.String(), e.err
}

// Patch returns the text that the file was parsed from, with the changes that were made to its
// Interfaces since. All other lines stay as they are. It refuses changes that make interfaces
// contradict each other, and changes of sourced files.
func (f *File) Patch() (string, error) {
	if strings.TrimSpace(f.content) == "" {
		return f.Encode()
	}
	old, now := f.sources.Parse(f.content, f.kernel), f.Clone()
	old.enlist()
	now.enlist()
	if err := now.checkChange(old); err != nil {
		return "", err
	}
	e, used := old.newEditor(), map[string]bool{}
	for name := range now.Interfaces {
		for _, lower := range now.Lower(name) {
			used[lower] = used[lower] || !slices.Contains(old.Lower(name), lower)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Interfaces)) {
		if now.Interfaces[name] == nil {
			e.deleteInterface(name)
		}
	}
	for _, name := range now.order() {
		was, is := old.Interfaces[name], now.Interfaces[name]
		if err := is.checkWritable(name); err != nil && (was == nil || !maps.Equal(was.Set, is.Set)) {
			return "", err
		}
		switch {
		case was != nil && len(was.Stanzas) > 0:
			e.changeInterface(name, was, is)
		case was == nil || used[name] || !slices.Equal(was.lines(name), is.lines(name)):
			e.appended = append(e.appended, is.lines(name)...)
		}
	}
	return e.result()
}

// checkChange returns a contradiction that the file did not have before.
func (f *File) checkChange(old *File) error {
	if err := f.check(); err != nil && err.Error() != fmt.Sprint(old.check()) {
		return err
	}
	known := old.mtuConflicts()
	for _, conflict := range f.mtuConflicts() {
		if !slices.Contains(known, conflict) {
			return &conflict
		}
	}
	return nil
}

// lines returns the interface as Proxmox VE writes it. The last line is empty.
func (i *Interface) lines(name string) []string {
	var b strings.Builder
	i.write(&b, name)
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

func (e *editor) deleteInterface(name string) {
	for _, s := range e.Interfaces[name].Stanzas {
		e.deleteStanza(s)
	}
	e.unlist(name, statement.startsInterfaces)
}

func (e *editor) changeInterface(name string, was, is *Interface) {
	if slices.Equal(was.lines(name), is.lines(name)) || e.rewriteGenerated(name, was, is) {
		return
	}
	first := was.Stanzas[max(0, slices.IndexFunc(was.Stanzas, func(s *Stanza) bool { return s.header.file == "" }))]
	switch {
	case was.Autostart && !is.Autostart:
		e.unlist(name, statement.startsAtBoot)
	case was.Autostart || !is.Autostart:
	case first.header.file == "":
		e.before[first.header.number] = []string{"auto " + name}
	default:
		e.appended = append(e.appended, "auto "+name, "")
	}
	e.changeAddress(name, was, is, IPv4)
	e.changeAddress(name, was, is, IPv6)
	e.changeSettings(name, was, is, first)
	e.changeComments(name, was, is, "")
	e.changeComments(name, was, is, "6")
}

// rewriteGenerated replaces an interface as a whole if the file has it exactly as the API writes it,
// so that it keeps that form.
func (e *editor) rewriteGenerated(name string, was, is *Interface) bool {
	lines, first := was.lines(name), was.Stanzas[0].header.number
	if lines = lines[:len(lines)-1]; was.Autostart {
		first--
	}
	last := first + len(lines) - 1
	isPlain := len(was.Stanzas) == len(was.Families) && len(was.Options6) == 0 && !slices.Contains(was.Families, Any)
	isSourced := slices.ContainsFunc(was.Stanzas, func(s *Stanza) bool { return s.header.file != "" })
	if !isPlain || isSourced || first < 1 || last != was.Stanzas[len(was.Stanzas)-1].end {
		return false
	}
	if !slices.EqualFunc(lines, e.lines[first-1:last], func(want string, l text.Line) bool { return l.Text == want }) {
		return false
	}
	if was.Autostart && !is.Autostart {
		e.unlist(name, statement.startsAtBoot)
	}
	lines = is.lines(name)
	e.replaceLines(first, last, lines[:len(lines)-1]...)
	return true
}

// changeAddress changes the method, the address and the gateway that the API shows for a family.
func (e *editor) changeAddress(name string, was, is *Interface, family string) {
	end := suffix(family)
	s, method := was.addressStanza(end), cmp.Or(is.Set["method"+end], "manual")
	var added []string
	for _, key := range []string{"address", "gateway"} {
		value := is.addressing(key, end)
		if value == was.addressing(key, end) {
			continue
		}
		var lines []string
		if value != "" {
			lines = []string{key + " " + value}
		}
		if o, isSet := was.origins[key+end]; isSet {
			e.replaceOption(name, o, lines...)
		} else {
			added = append(added, lines...)
		}
	}
	if s == nil {
		if len(added) > 0 || method != "manual" {
			e.appendStanza(fmt.Sprintf("iface %s %s %s", name, family, method), added)
		}
		return
	}
	hasOtherAddress := s.has(func(o Option) bool {
		return o.Key == "address" && o != was.origins["address"+end] && !strings.Contains(o.Value, "/")
	})
	for _, key := range []string{"netmask", "broadcast"} {
		if o, isSet := was.origins[key+end]; isSet && was.addressing("address", end) != is.addressing("address", end) && !hasOtherAddress {
			e.replaceOption(name, o)
		}
	}
	e.addOptions(s, added...)
	if method != was.Set["method"+end] && (s.Family != Any || method == "dhcp") {
		e.setHeader(s, family, method)
	}
}

// changeSettings changes the options of the link as a whole. New ones go into the stanza first.
func (e *editor) changeSettings(name string, was, is *Interface, first *Stanza) {
	before, after := was.spoken(name), is.spoken(name)
	linesOf := func(key string) (found []Option) {
		for _, s := range was.Stanzas {
			for _, o := range s.Lines {
				if names[o.Key] == key && (key != "mtu" || o.Key == "mtu") || key == "ovs_mtu" && o.Key == "ovs-mtu" {
					found = append(found, o)
				}
			}
		}
		return found
	}
	// An interface that gets its first ports also gets the defaults that Proxmox VE writes.
	isBare := slices.ContainsFunc([]string{"bridge_ports", "slaves"}, func(key string) bool { return before[key] != after[key] && len(linesOf(key)) == 0 })
	all := maps.Clone(before)
	maps.Copy(all, after)
	var added []string
	for _, key := range is.settingsOrder(all) {
		existing, lines := linesOf(key), settingLines(key, after[key])
		switch {
		case len(existing) == 0 && (isBare || before[key] != after[key]):
			added = append(added, lines...)
		case before[key] != after[key]:
			for _, o := range existing {
				e.replaceOption(name, o, lines...)
				lines = nil
			}
		}
	}
	e.addOptions(first, added...)
}

// changeComments replaces the comments of the first or the second family.
func (e *editor) changeComments(name string, was, is *Interface, end string) {
	comments := is.Set["comments"+end]
	if strings.TrimSpace(comments) == strings.TrimSpace(was.Set["comments"+end]) {
		return
	}
	var first *Stanza
	for _, s := range was.Stanzas {
		if was.commentSuffix(s) == end {
			first = cmp.Or(first, s)
			for _, comment := range s.comments {
				e.replace(name, comment)
			}
		}
	}
	if first == nil {
		return
	} else if first.header.file != "" {
		e.replace(name, first.header)
		return
	}
	for line := range strings.Lines(comments) {
		e.after[first.blockEnd] = append(e.after[first.blockEnd], "#"+strings.TrimRight(line, "\r\n"))
	}
}
