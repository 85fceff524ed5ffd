package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/cfs/format/lazyregexp"
)

// Line has QEMU carry out a line as people write it, and returns what it says, with the
// paths of the files that were passed to it.
func (m *Monitor) Line(ctx context.Context, line string) (said string, err error) {
	if err := m.checkRunState(ctx, line); err != nil {
		return "", err
	}
	if err := m.forgetBitmaps(ctx, line); err != nil {
		return "", err
	}
	if parts := writesFile.FindStringSubmatch(line); parts != nil {
		defer m.removeUnusedSets(ctx)
		unlock, err := m.lockSets(ctx)
		if err != nil {
			return "", err
		}
		defer unlock()
		name, err := m.addDescriptor(ctx, parts[2], os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return "", err
		}
		line = parts[1] + name + parts[3]
	}
	err = m.Run(ctx, "human-monitor-command", map[string]any{"command-line": line}, &said)
	if strings.Contains(said, fdsetPrefix) {
		paths := map[string]string{}
		for set, f := range m.sets(ctx) {
			paths[fmt.Sprint(fdsetPrefix, set)] = f.path
		}
		said = setName.ReplaceAllStringFunc(said, func(name string) string { return cmp.Or(paths[name], name) })
	}
	return strings.ReplaceAll(said, "\r\n", "\n"), err
}

// forgetBitmaps removes the backups' dirty bitmaps before a line that can change a disk without a mark in them.
func (m *Monitor) forgetBitmaps(ctx context.Context, line string) error {
	if words := strings.Fields(line); len(words) == 0 || !slices.Contains([]string{"loadvm", "block_resize"}, words[0]) {
		return nil
	}
	return bitmaps.ForgetBackups(ctx, func(ctx context.Context, command string, args map[string]any, result any) error {
		return m.Run(ctx, command, args, result)
	})
}

// checkRunState refuses a line that would pause or resume the VM, because its agent would undo that
// at once to match the power file. A VM that was started frozen may be continued.
func (m *Monitor) checkRunState(ctx context.Context, line string) error {
	switch strings.TrimSpace(line) {
	case "stop", "s":
		return errors.New("the VM would be resumed at once; pause it with 'qm suspend'")
	case "cont", "c":
		var status struct{ Status string }
		if err := m.Run(ctx, "query-status", nil, &status); err != nil {
			return err
		}
		if status.Status == "paused" {
			return errors.New("the VM would be paused again at once; resume it with 'qm resume'")
		}
	}
	return nil
}

var (
	// writesFile matches the commands, all root's, that can take their output file as a descriptor.
	writesFile = lazyregexp.New(`^(\s*(?:screendump|dump-guest-memory)(?:\s+-\w+)*\s+)(/\S+)(.*)$`)
	setName    = lazyregexp.New(fdsetPrefix + `\d+`)
)

var keyNames = lazyregexp.New(`^[a-zA-Z0-9_]+(?:-[a-zA-Z0-9_]+)*$`)

// Press presses keys together, by QEMU's names: ctrl-alt-delete.
func (m *Monitor) Press(ctx context.Context, keys string) error {
	if !keyNames.MatchString(keys) {
		return fmt.Errorf("key: '%s' is not one or several names joined by '-'", keys)
	}
	said, err := m.Line(ctx, "sendkey "+keys)
	if said = strings.TrimSpace(said); err == nil && said != "" {
		err = errors.New(said)
	}
	return err
}
