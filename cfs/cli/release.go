package cli

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// API is the version of Proxmox VE whose formats, commands and methods these are.
const API = "9.3"

// A Release says which state of the project a program was built from.
type Release struct {
	Version string // the moment of the commit, so that later ones are greater; "unknown" without one
	Commit  string // its first eight digits
	Date    string // of the commit
	Changed bool   // there were changes beside it
}

// stamp is set by the linker where the compiler finds no commit, as in a worktree of
// git: what it would have noted, "KEY=VALUE" each, a blank between them.
var stamp string

// Built returns the release of this program, as the compiler has noted it.
func Built() Release {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Release{Version: "unknown"}
	}
	return released(append(info.Settings, stamped(stamp)...))
}

func stamped(text string) (settings []debug.BuildSetting) {
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		settings = append(settings, debug.BuildSetting{Key: key, Value: value})
	}
	return settings
}

func released(settings []debug.BuildSetting) Release {
	value := func(key string) string {
		i := slices.IndexFunc(settings, func(s debug.BuildSetting) bool { return s.Key == key })
		if i < 0 {
			return ""
		}
		return settings[i].Value
	}
	moment, err := time.Parse(time.RFC3339, value("vcs.time"))
	if err != nil {
		return Release{Version: "unknown"}
	}
	moment = moment.UTC()
	commit := value("vcs.revision")
	return Release{
		Version: moment.Format("2006.1.2.") + fmt.Sprint(moment.Hour()*3600+moment.Minute()*60+moment.Second()),
		Commit:  commit[:min(len(commit), 8)],
		Date:    moment.Format(time.DateOnly),
		Changed: value("vcs.modified") == "true",
	}
}

// String is what "--version" says behind the name of the program.
func (r Release) String() string {
	text := "etcpve " + r.Version
	if r.Commit != "" {
		text += fmt.Sprintf(" (commit %s of %s", r.Commit, r.Date)
		if r.Changed {
			text += ", changed since"
		}
		text += ")"
	}
	return text + ", formats and API of Proxmox VE " + API
}

// AsksVersion reports whether a command line asks a program only who it is.
func AsksVersion(args []string) bool {
	return len(args) == 1 && (args[0] == "--version" || args[0] == "-version")
}
