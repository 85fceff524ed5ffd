package nat

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// A Driver loads tables into the kernel. The tools print rules in another form than they take, so
// it records in Dir what it has loaded and how the tool printed that.
type Driver struct{ Dir string }

var builtinChains = []string{"PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"}

func (d Driver) recordFile(t Table) string { return filepath.Join(d.Dir, t.Tool+"."+t.Name) }

func recordOf(t Table, listing []string) string {
	return t.Digest() + " " + layout.Digest([]byte(strings.Join(listing, "\n"))) + "\n"
}

// Digest identifies the rules of a table.
func (t Table) Digest() string { return layout.Digest([]byte(t.script(nil))) }

// IsLoaded reports whether the kernel has exactly these rules. It runs no program for a table that has never had any.
func (d Driver) IsLoaded(ctx context.Context, t Table) bool {
	recorded, err := os.ReadFile(d.recordFile(t))
	if err != nil {
		return len(t.Chains) == 0
	}
	listing, err := list(ctx, t)
	return err == nil && len(t.Chains) > 0 && string(recorded) == recordOf(t, listing)
}

// Load replaces our chains of a table in one transaction.
func (d Driver) Load(ctx context.Context, t Table) error {
	before, err := list(ctx, t)
	if err != nil {
		return err
	}
	// The empty record makes the next agent look at the table, should this one end now.
	if err := errors.Join(host.MakeShared(d.Dir), os.WriteFile(d.recordFile(t), nil, 0o600)); err != nil {
		return err
	}
	argv := []string{t.Tool + "-restore", "--noflush"}
	if t.Tool != "ebtables" {
		argv = append(argv, "--wait")
	}
	if _, err := (host.System{}).Run(ctx, host.Command{Argv: argv, Stdin: []byte(t.script(before))}); err != nil {
		return err
	}
	if len(t.Chains) == 0 {
		if err := os.Remove(d.recordFile(t)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	after, err := list(ctx, t)
	if err != nil {
		return err
	}
	return statefile.Write(d.recordFile(t), []byte(recordOf(t, after)), 0o600)
}

// list returns the lines of a table that declare, fill or lead to our chains. If our jump has to
// stay last, they include the rules that follow it.
func list(ctx context.Context, t Table) (lines []string, err error) {
	argv := []string{t.Tool + "-save", "-t", t.Name}
	if t.Tool == "ebtables" { // whose option is newer than some of its versions
		argv = argv[:1]
	}
	out, err := host.System{}.Run(ctx, host.Command{Argv: argv})
	table, isBehindJump := "", false
	for line := range strings.SplitSeq(string(out), "\n") {
		if name, ok := strings.CutPrefix(line, "*"); ok {
			table = name
		}
		line, _, _ = strings.Cut(line, " [") // without counters
		followsJump := isBehindJump && strings.HasPrefix(line, "-A FORWARD ")
		if table == t.Name && (followsJump || strings.Contains(line, chainPrefix)) {
			lines = append(lines, strings.TrimSpace(line))
		}
		isBehindJump = followsJump || t.staysLast() && line == "-A "+hookOf("FORWARD")
	}
	return lines, err
}

// hookOf returns the rule that leads from a built-in chain to ours.
func hookOf(chain string) string { return chain + " -j " + chainPrefix + chain }

// script returns the input of the tool's restore command, for a table that has these lines now.
// Declaring a chain empties it.
func (t Table) script(now []string) string {
	var declarations, rules, removals strings.Builder
	policy := "- [0:0]"
	if t.Tool == "ebtables" {
		policy = "RETURN"
	}
	for _, chain := range slices.Sorted(maps.Keys(t.Chains)) {
		fmt.Fprintf(&declarations, ":%s%s %s\n", chainPrefix, chain, policy)
		for _, rule := range t.Chains[chain] {
			fmt.Fprintf(&rules, "-A %s%s %s\n", chainPrefix, chain, rule)
		}
		switch isHooked := slices.Contains(now, "-A "+hookOf(chain)); {
		case isHooked && t.staysLast():
			fmt.Fprintf(&rules, "-D %s\n-A %[1]s\n", hookOf(chain))
		case !isHooked && slices.Contains(builtinChains, chain):
			fmt.Fprintf(&rules, "-A %s\n", hookOf(chain))
		}
	}
	for _, line := range now {
		chain, isDeclaration := strings.CutPrefix(strings.Fields(line)[0], ":"+chainPrefix)
		if !isDeclaration || t.Chains[chain] != nil {
			continue
		}
		fmt.Fprintf(&declarations, ":%s%s %s\n", chainPrefix, chain, policy)
		if slices.Contains(now, "-A "+hookOf(chain)) {
			fmt.Fprintf(&rules, "-D %s\n", hookOf(chain))
		}
		fmt.Fprintf(&removals, "-X %s%s\n", chainPrefix, chain)
	}
	return "*" + t.Name + "\n" + declarations.String() + rules.String() + removals.String() + "COMMIT\n"
}
