package hostnet

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// readLocal returns the machine's own file, with the files that it sources. Its text is "" if it has none.
func (n Node) readLocal() (Version, error) {
	content, err := os.ReadFile(n.LocalFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Version{}, err
	}
	return Version{Text: string(content), Sources: n.sourcesOf(string(content))}, nil
}

// readCompleted returns the local file as Save would put it into the tree.
func (n Node) readCompleted() (Version, error) {
	local, e1 := n.readLocal()
	all, e2 := ListLinks()
	local.Text = WithMissingStanzas(local.Text, local.Sources, all)
	return local, errors.Join(e1, e2)
}

// isLocalFile reports whether a text is that of the local file, with or without the stanzas that it lacks.
func (n Node) isLocalFile(text string) bool {
	local, e1 := n.readLocal()
	completed, e2 := n.readCompleted()
	return e1 == nil && local.Text == text || e2 == nil && completed.Text == text
}

// sourcesOf returns the files of the machine that a text sources. One that cannot be read is empty,
// as it is for ifupdown.
func (n Node) sourcesOf(text string) interfaces.Sources {
	sources, _ := interfaces.ReadSources(os.DirFS(n.Root), text)
	return sources
}

// Parse reads a text with the files that it sources on this machine, and joins the kernel's links.
func (n Node) Parse(text string, all []Link) *interfaces.File {
	return n.sourcesOf(text).Parse(text, n.KnownLinks(all))
}

func (s state) wrote(local Version) bool { return s.Written == layout.Digest(local.Text) }

// editedFile returns a file of the machine that somebody has edited so that it says something else
// than the good version, or "".
func (s state) editedFile(local Version) string {
	switch {
	case s.Good == nil || interfaces.IsEmpty(local.Text):
		return ""
	case !s.wrote(local) && hostfiles.Plain(local.Text) != hostfiles.Plain(s.Good.Text):
		return "/etc/network/interfaces"
	case s.Good.Sources == nil:
		return ""
	}
	return changedSource(s.Good.Sources, local.Sources)
}

// changedSource returns the first file that differs between two sets of sourced files, or "".
func changedSource(a, b interfaces.Sources) string {
	for _, path := range slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))) {
		if a[path] != b[path] {
			return path
		}
	}
	return ""
}

func (s state) hasDrift(local Version) bool { return s.editedFile(local) != "" }

// An ifupdown is one of the packages that also read the local file.
type ifupdown int

const (
	noIfupdown ifupdown = iota
	classicIfupdown
	ifupdown2
)

func (n Node) has(path string) bool {
	_, err := os.Lstat(n.machine(path))
	return err == nil
}

func (n Node) ifupdown() ifupdown {
	switch {
	case n.has("usr/share/ifupdown2"):
		return ifupdown2
	case n.has("sbin/ifup"):
		return classicIfupdown
	}
	return noIfupdown
}

// keepGuests makes ifupdown2 leave the links of guests in their bridge. As Debian has it, it removes
// every port that the file does not name.
const keepGuests = "bridge-ports-condone-regex"

// localText returns a file as an ifupdown can use it.
func localText(text string, reader ifupdown) string {
	f := interfaces.Parse(text, nil)
	stanzas, keeps := f.Stanzas, map[string]bool{}
	var b strings.Builder
	for line := range strings.Lines(hostfiles.Plain(text)) {
		if reader == ifupdown2 {
			line = interfaces.WithoutTrailingComment(line)
		}
		words := append(strings.Fields(line), "", "")
		if reader == classicIfupdown && words[0] == "allow-hotplug" { // udev would start it while the boot unit does
			line = strings.Replace(line, words[0], "auto", 1)
		}
		if words[0] == "iface" && len(stanzas) > 0 && stanzas[0].Name == words[1] {
			switch i := f.Interfaces[words[1]]; {
			case strings.HasSuffix(line, "\\\n"):
			case reader == classicIfupdown && words[2] == "":
				line = "iface " + words[1] + " " + familyAndMethod(stanzas[0]) + "\n"
			case reader == ifupdown2 && i.Type == interfaces.Bridge && !i.HasOption(keepGuests) && !keeps[words[1]]:
				keeps[words[1]] = true
				line += "\t" + keepGuests + " ^(tap|veth|fwpr|fwln)\n"
			}
			stanzas = stanzas[1:]
		}
		b.WriteString(line)
	}
	return b.String()
}

// familyAndMethod returns the words that classic ifupdown requires after the name of a stanza.
func familyAndMethod(s *interfaces.Stanza) string {
	hasIPv4 := slices.ContainsFunc(s.Lines, func(o interfaces.Option) bool { return o.Key == "address" && !strings.Contains(o.Value, ":") })
	switch {
	case s.Name == "lo":
		return "inet loopback"
	case hasIPv4:
		return "inet static"
	case s.Get("address") != "":
		return "inet6 static"
	}
	return "inet manual"
}

// install writes the machine's own files for a version. It keeps a copy of a file that it did not write.
func (n Node) install(s *state, v Version) error {
	local, err := n.readLocal()
	if err != nil {
		return err
	}
	text, mode := localText(v.Text, n.ifupdown()), host.SharedMode(n.LocalFile())
	if local.Text != text {
		if local.Text != "" && !s.wrote(local) {
			if s.Kept, err = host.KeepCopy(n.LocalFile(), []byte(local.Text)); err != nil {
				return err
			}
		}
		if err := host.MakeShared(filepath.Dir(n.LocalFile())); err != nil {
			return err
		}
		if err := statefile.Write(n.LocalFile(), []byte(text), mode); err != nil {
			return err
		}
	}
	s.Written = layout.Digest(text)
	if err := n.writeLinkFiles(v.Pins); err != nil {
		return err
	}
	return n.markConfigured(v, local.Sources.Parse(local.Text, nil))
}

// markConfigured enters the interfaces of a version in the state of classic ifupdown, which then does
// not bring them up a second time. It still handles wireless cards and PPP.
// Interfaces that only the former file has are removed from that state.
func (n Node) markConfigured(v Version, former *interfaces.File) error {
	if n.ifupdown() != classicIfupdown {
		return nil
	}
	list := n.machine("run/network/ifstate")
	if err := host.MakeShared(filepath.Dir(list)); err != nil {
		return err
	}
	content, _ := os.ReadFile(list) // there is none early in the boot
	lines, f := strings.Fields(string(content)), v.Sources.Parse(v.Text, nil)
	var errs []error
	for name := range former.Interfaces {
		if f.Interfaces[name] == nil && v.Sources != nil {
			lines = slices.DeleteFunc(lines, func(line string) bool { return line == name+"="+name })
			errs = append(errs, os.RemoveAll(list+"."+name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		if i := f.Interfaces[name]; i.Autostart && name != "lo" && i.NeedsIfupdown() == "" && !slices.Contains(lines, name+"="+name) {
			lines = append(lines, name+"="+name)
			errs = append(errs, host.WriteShared(list+"."+name, []byte(name+"\n")))
		}
	}
	return errors.Join(append(errs, host.WriteShared(list, []byte(strings.Join(append(lines, ""), "\n"))))...)
}

// takeOverFromIfupdown tells the engine that ifupdown has applied the local file in this boot, so
// that its commands do not run again and its addresses can be removed. After the first apply
// of a boot, that concerns only the sourced files that the good version has left to ifupdown.
func (n Node) takeOverFromIfupdown(ctx context.Context, s *state, next Version) error {
	if n.ifupdown() == noIfupdown {
		return nil
	}
	local, err := n.readLocal()
	if err != nil {
		return err
	}
	if next.Sources == nil {
		local.Sources = nil
	}
	t, err := n.targetOf(s.withPins(local))
	if err != nil {
		return err
	}
	var late []string
	if s.Good != nil && s.Good.Sources == nil && next.Sources != nil {
		late = slices.Collect(maps.Keys(t.config.Links))
		// From now on the good version includes them. Otherwise its repair after a rollback would remove them.
		s.Good.Sources = n.sourcesOf(s.Good.Text)
		if err := n.save(s); err != nil {
			return err
		}
	}
	return t.engine.Adopt(ctx, t.config, late...)
}

// withPins returns a version with the pinned names that are in force.
func (s state) withPins(v Version) Version {
	if s.Good != nil {
		v.Pins = s.Good.Pins
	}
	return v
}
