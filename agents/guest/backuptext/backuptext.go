// Package backuptext checks the configuration and the firewall rules of a backup before its data is
// restored. Older releases and Proxmox VE have accepted lines that a save refuses today.
//
// Root's restore keeps unknown parts and values of known keys, which a newer release may have written.
// Otherwise an invalid line that says where the guest's data is, who owns its files or which network it is on
// is refused, unless the user overrides it. Any other becomes a comment.
package backuptext

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Restore is the guest that is made of a backup.
type Restore struct {
	Kind      layout.Kind
	VMID      uint32
	Options   map[string]string // that the user has given
	IsForUser bool              // somebody other than root restores, and nobody can tell which privilege an unknown part needs

	// Override returns the command line option that replaces the line of a key.
	Override func(key string) string
}

// Files are those of a backup, in a form that can be saved.
type Files struct {
	Config, Firewall string
	Overridden       []string // the keys of invalid lines that options replace
	Warnings         []string

	// Lock is what the restored guest is locked with until a person unlocks it, or "". It is not
	// "create", because the repair of an interrupted restore removes a guest with that lock.
	Lock string
}

// Check returns the files to restore, or names all lines that need an option.
func (r Restore) Check(config, firewall string) (f Files, err error) {
	if err := r.checkConfig(&f, config); err != nil {
		return f, err
	}
	path := layout.FirewallPath(r.VMID)
	if err := f.checkFirewall(path, firewall); err != nil {
		return f, err
	}
	if f.Firewall != firewall {
		f.Lock = guestkit.LockRollback
		f.Warnings = append(f.Warnings, fmt.Sprintf("%s %d stays locked and is not started, because its firewall has lost a line: correct %s, then run '%s unlock %[2]d'",
			guestkit.Noun(r.Kind), r.VMID, path, guestkit.Tool(r.Kind)))
	}
	return f, nil
}

// asComment never puts a line directly behind the "#", where it could pass for one of vzdump's notes.
func asComment(l text.Line) string {
	if l.Foreign() != "" {
		l.Text = strconv.QuoteToASCII(l.Text)
	}
	return "# not restored - " + l.Text + "\n"
}

func isHeader(l text.Line) bool { return strings.HasPrefix(strings.TrimSpace(l.Words()), "[") }

// firstWord finds the key also in a line that lacks its colon.
var firstWord = lazyregexp.New(`^\s*([\w.-]*)`)

func keyOf(l text.Line) string { return firstWord.FindStringSubmatch(l.Words())[1] }

const idMapKey = "lxc.idmap"

// invalidLines returns what is wrong with the lines of a configuration, by their numbers.
func (r Restore) invalidLines(config string) map[int]string {
	reasons := map[int]string{}
	c, problems := guest.Parse(r.Kind, r.VMID, config)
	for _, p := range problems {
		if !p.Kept {
			reasons[p.Place.Line] = p.Place.Message
		}
	}
	refusals, _ := guest.Check(r.Kind, r.VMID, config)
	for _, refusal := range refusals {
		if !refusal.IsUnknown() || !r.keeps(refusal.Key, c.Main.Get(refusal.Key)) {
			reasons[refusal.Line] = refusal.Message
		}
	}
	_, badMap := guest.IDMaps(c.Main)
	for _, l := range text.Lines(config) {
		if badMap != nil && keyOf(l) == idMapKey { // the lines of a map work only together
			reasons[l.Number] = badMap.Error()
		}
		if reason := l.Foreign(); reason != "" {
			reasons[l.Number] = reason
		}
	}
	return reasons
}

// keeps reports whether a line is restored with its unknown parts and values. It is not if an option
// replaces it, or if the backup's data cannot be put in place without understanding it.
func (r Restore) keeps(key, value string) bool {
	if r.IsForUser || r.Options[key] != "" || key == "unprivileged" {
		return false
	}
	if !guest.IsVolume(r.Kind, key) {
		return true
	}
	v, err := guest.ParseVolume(r.Kind, key, value)
	if err != nil || r.Kind == layout.QEMU {
		return err == nil
	}
	lacksSize := v.Options["size"] == "" && strings.Contains(value, ",size=")
	return !lacksSize && (key == "rootfs" || v.Options["mp"] != "")
}

// reviewUnknowns warns of the unknown parts and values that root keeps. For a user, it removes the
// unknown parts, and the lines with unknown values count as invalid.
func (r Restore) reviewUnknowns(f *Files, config string) string {
	_, problems := guest.Parse(r.Kind, r.VMID, config)
	lines := text.Lines(config)
	snapshots := slices.IndexFunc(lines, isHeader)
	for _, p := range problems {
		n, key := p.Place.Line, p.Place.Key
		isRestored := (snapshots < 0 || n <= snapshots) && r.Options[key] == ""
		if !isRestored || !p.Kept || p.Unknown { // unknown keys and parts of meta are allowed in any save
			continue
		}
		at := fmt.Sprintf("line %d of the backup's configuration: %s: ", n, key)
		name, value, _ := strings.Cut(lines[n-1].Text, ":")
		value = strings.TrimSpace(value)
		if r.keeps(key, value) {
			f.Warnings = append(f.Warnings, at+p.Place.Unknown.Warning)
		} else if known := guest.KnownValue(r.Kind, key, value); r.IsForUser && known != value && known != "" {
			lines[n-1].Text = name + ": " + known
			f.Warnings = append(f.Warnings, at+"only root can restore unknown parts; the line becomes '"+known+"'")
		}
	}
	return text.Join(lines)
}

// checkConfig looks at the main section. Snapshots are not restored.
func (r Restore) checkConfig(f *Files, config string) (refused error) {
	var out strings.Builder
	config = r.reviewUnknowns(f, config)
	reasons, isMain := r.invalidLines(config), true
	for _, l := range text.Lines(config) {
		isMain = isMain && !isHeader(l)
		reason, key := reasons[l.Number], keyOf(l)
		if reason == "" || !isMain {
			out.WriteString(l.Text + l.End)
			continue
		}
		problem, option := fmt.Sprintf("line %d of the backup's configuration: %s: %s", l.Number, key, reason), key
		if key == idMapKey {
			option = "unprivileged" // which selects the default map
		}
		switch series, _, _ := guest.Series(key); {
		case series == "unused" || key == "lock" || key == "parent": // never restored
		case r.Options[key] != "":
			f.Overridden = append(f.Overridden, key)
		case r.Options[option] == "" && r.isEssential(option):
			refused = errors.Join(refused, fmt.Errorf("%s; override it with %s", problem, r.Override(option)))
		default:
			out.WriteString(asComment(l))
			f.Warnings = append(f.Warnings, problem+"; the line becomes a comment")
		}
	}
	f.Config = out.String()
	return refused
}

// isEssential reports whether a guest must not be restored without a setting.
func (r Restore) isEssential(key string) bool {
	if guest.Keys(r.Kind)[key] == nil { // no option could override it
		return false
	}
	series, _, _ := guest.Series(key)
	return series == "net" || key == "unprivileged" || guest.IsVolume(r.Kind, key)
}

// maxRounds limits the checks of a firewall file. A line that becomes a comment can make others invalid.
const maxRounds = 100

func (f *Files) checkFirewall(path, rules string) error {
	for round := 0; ; round++ {
		refused, warnings := format.Check(path, []byte(rules))
		if len(refused) == 0 {
			for _, warning := range warnings {
				f.Warnings = append(f.Warnings, warning.Error())
			}
			f.Firewall = rules
			return nil
		}
		if round == maxRounds {
			return fmt.Errorf("the backup's firewall rules: %w", &refused[0])
		}
		var out strings.Builder
		hasLostHeader := false // then its lines would join the section above
		for _, l := range text.Lines(rules) {
			i := slices.IndexFunc(refused, func(e text.Error) bool { return e.Line == l.Number })
			if isHeader(l) {
				hasLostHeader = i >= 0
			}
			if i >= 0 {
				f.Warnings = append(f.Warnings, refused[i].Error()+"; the line becomes a comment")
			}
			if isBlank := strings.TrimSpace(l.Text) == ""; i < 0 && (isBlank || !hasLostHeader) {
				out.WriteString(l.Text + l.End)
			} else {
				out.WriteString(asComment(l))
			}
		}
		rules = out.String()
	}
}
