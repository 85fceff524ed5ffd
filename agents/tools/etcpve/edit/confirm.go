package edit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/plan"
	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// confirm shows the plan and asks, if a text interrupts a guest, cuts data off, or may do so.
func (s *Session) confirm(ctx context.Context, text string) (wantsEditor bool, err error) {
	var result plan.Result
	if _, hasFormat := format.FileOf(s.file.path); hasFormat {
		if result, err = s.Plan(ctx, plan.Files{s.file.path: []byte(text)}); err != nil {
			result.Unknown = append(result.Unknown, plan.Note{Text: err.Error()})
		}
	}
	// What an ordinary save would keep does not apply here.
	result.Warnings = slices.DeleteFunc(result.Warnings, func(n plan.Note) bool { return n.Agent == "save" })
	losses := s.losses(text)
	if len(losses)+len(result.Errors)+len(result.Unknown) == 0 && !result.Interrupts() && !result.Destroys() {
		return false, nil
	}
	for _, loss := range losses {
		fmt.Fprintln(s.Out, loss)
	}
	fmt.Fprint(s.Out, "Plan for the agents:\n", result)
	switch {
	case s.Yes:
		return false, nil
	case s.Ask == nil:
		return false, fmt.Errorf("nothing was saved: %w; add --yes to save without a terminal", ErrNotConfirmed)
	}
	switch s.Ask(ctx, "Save "+s.file.path+"? (y)es, (e)dit again, (N)o ") {
	case "y", "yes":
		return false, nil
	case "e", "edit":
		return true, nil
	}
	return false, fmt.Errorf("nothing was saved: %w", ErrNotConfirmed)
}

// losses names the data that a text cuts off, and the lines that only a literal save changes.
func (s *Session) losses(text string) (all []string) {
	if strings.TrimSpace(text) == "" {
		all = append(all, "The file would be empty.")
	}
	if g, isGuest := layout.GuestOf(s.file.path); isGuest {
		before, _ := guest.Parse(g.Kind, g.VMID, s.base) // as far as it can be read
		after, _ := guest.Parse(g.Kind, g.VMID, text)
		for _, name := range slices.Sorted(maps.Keys(before.Snapshots)) {
			if after.Snapshots[name] == nil {
				all = append(all, fmt.Sprintf("Snapshot '%s' leaves the file and cannot be rolled back to. Its data stays on the storage.", name))
			}
		}
		for _, p := range guest.Ineffective(g.Kind, s.base, text) {
			all = append(all, fmt.Sprintf("Line %d (%s) does not change the guest: it is in a snapshot or a special section, or a later line overrides it.", p.Line, p.Key))
		}
		for _, volume := range trash.OwnVolumes(before) {
			if !slices.Contains(trash.OwnVolumes(after), volume) {
				all = append(all, fmt.Sprintf("Volume '%s' is cut off from the guest. Its data stays on the storage.", volume))
			}
		}
	}
	if all != nil {
		return all
	}
	ordinary, _ := owned.Tree{View: view.Of(s.Tree)}.Keep(s.file.path, s.base, text)
	for _, line := range linesNotIn(ordinary, text) {
		all = append(all, "An ordinary save would keep this line: "+line)
	}
	for _, line := range linesNotIn(text, ordinary) {
		all = append(all, "An ordinary save would leave this line out: "+line)
	}
	return all
}
