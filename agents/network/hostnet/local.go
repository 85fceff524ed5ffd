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
	"etcpve/agents/kit/statefile"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/report"
)

// readLocal returns the machine's own file, "" if it has none.
func (n Node) readLocal() (string, error) {
	content, err := os.ReadFile(n.LocalFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(content), err
}

func (s state) wrote(local string) bool { return s.Written == report.Digest([]byte(local)) }

// hasDrift reports whether somebody has edited the local file so that it says something else than the good version.
func (s state) hasDrift(local string) bool {
	return s.Good != nil && !s.wrote(local) && !interfaces.IsEmpty(local) && hostfiles.Plain(local) != hostfiles.Plain(s.Good.Text)
}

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

// HasIfupdown2 reports whether that package is installed.
func (n Node) HasIfupdown2() bool { return n.ifupdown() == ifupdown2 }

// keepGuests makes ifupdown2 leave the links of guests in their bridge. As Debian has it, it removes
// every port that the file does not name.
const keepGuests = "bridge-ports-condone-regex"

// localText returns a file as an ifupdown can use it.
func localText(text string, reader ifupdown) string {
	f := interfaces.Parse(text, nil)
	var b strings.Builder
	for line := range strings.Lines(hostfiles.Plain(text)) {
		words := append(strings.Fields(line), "", "")
		i := f.Interfaces[words[1]]
		switch {
		case reader == classicIfupdown && words[0] == "allow-hotplug": // udev would start it while the boot unit does
			line = strings.Replace(line, words[0], "auto", 1)
		case words[0] != "iface" || i == nil || strings.HasSuffix(line, "\\\n"):
		case reader == classicIfupdown && words[2] == "":
			line = "iface " + words[1] + " " + familyAndMethod(i) + "\n"
		case reader == ifupdown2 && i.Type == interfaces.Bridge && !i.HasOption(keepGuests):
			i.Options = append(i.Options, keepGuests)
			line += "\t" + keepGuests + " ^(tap|veth|fwpr|fwln)\n"
		}
		b.WriteString(line)
	}
	return b.String()
}

// familyAndMethod returns the words that classic ifupdown requires after the name of a stanza.
func familyAndMethod(i *interfaces.Interface) string {
	switch {
	case i.Type == interfaces.Loopback:
		return "inet loopback"
	case i.Set["address"] != "":
		return "inet static"
	case i.Set["address6"] != "":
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
	if local != text {
		if local != "" && !s.wrote(local) {
			if s.Kept, err = host.KeepCopy(n.LocalFile(), []byte(local)); err != nil {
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
	s.Written = report.Digest([]byte(text))
	if err := n.writeLinkFiles(v.Pins); err != nil {
		return err
	}
	return n.markConfigured(v.Text, interfaces.Parse(local, nil))
}

// markConfigured enters the interfaces of a text in the state of classic ifupdown, which then does
// not bring them up a second time. It still handles sourced files, wireless cards and PPP.
// Interfaces that only the former file has are removed from that state.
func (n Node) markConfigured(text string, former *interfaces.File) error {
	if n.ifupdown() != classicIfupdown {
		return nil
	}
	list := n.machine("run/network/ifstate")
	if err := host.MakeShared(filepath.Dir(list)); err != nil {
		return err
	}
	content, _ := os.ReadFile(list) // there is none early in the boot
	lines, f := strings.Fields(string(content)), interfaces.Parse(text, nil)
	var errs []error
	for name := range former.Interfaces {
		if f.Interfaces[name] == nil {
			lines = slices.DeleteFunc(lines, func(line string) bool { return line == name+"="+name })
			errs = append(errs, os.RemoveAll(list+"."+name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		if i := f.Interfaces[name]; i.Autostart && name != "lo" && !isLeftToIfupdown(i) && !slices.Contains(lines, name+"="+name) {
			lines = append(lines, name+"="+name)
			errs = append(errs, host.WriteShared(list+"."+name, []byte(name+"\n")))
		}
	}
	return errors.Join(append(errs, host.WriteShared(list, []byte(strings.Join(append(lines, ""), "\n"))))...)
}

func isLeftToIfupdown(i *interfaces.Interface) bool {
	return i.HasOption("wpa-") || !interfaces.IsKnownMethod(i.Set["method"]) || !interfaces.IsKnownMethod(i.Set["method6"])
}

// takeOverFromIfupdown tells the engine that ifupdown has applied the local file in this boot, so
// that its commands do not run again and its addresses can be removed. It does nothing after the
// first apply of a boot.
func (n Node) takeOverFromIfupdown(ctx context.Context, s *state) error {
	if n.ifupdown() == noIfupdown {
		return nil
	}
	local, err := n.readLocal()
	if err != nil {
		return err
	}
	t, err := n.targetOf(s.withText(local))
	if err != nil {
		return err
	}
	return t.engine.Adopt(ctx, t.config)
}

// withText returns a version with the pinned names that are in force.
func (s state) withText(text string) Version {
	if s.Good == nil {
		return Version{Text: text}
	}
	return Version{text, s.Good.Pins}
}
