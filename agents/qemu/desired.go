package qemu

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Desired is what the files ask of one VM.
type Desired struct {
	VMID   uint32
	Text   []byte // the configuration file; nil if there is none
	Config cmdline.Config
	Lines  map[string]int // where in the file each key is

	Standing      holder.Standing
	PowerFile     power.File
	power.Request // what the power file means on this node; Observe finds it, and Plan puts it here

	Problems []string      // lines of the file that cannot be used
	file     *guest.Config // nil if there is none
	inputs   readiness.Files
	keep     bool // what waits goes on waiting

	restricted []string // keys of the NICs that must reach nothing
}

// Desired reads the configuration and the power file of a VM.
func (a *Agent) Desired(v *view.View, key string) (Desired, error) {
	vmid, err := vmidOf(key)
	if err != nil {
		return Desired{}, err
	}
	d := Desired{VMID: vmid}
	if d.Text, d.Standing, err = a.files().ReadIn(v, vmid); err == nil && d.Text != nil {
		d.file, d.Config, d.Lines, d.Problems = readConfig(v, vmid, string(d.Text))
		d.PowerFile, err = power.ReadFile(v, vmid)
	}
	if err == nil {
		d.inputs, err = readiness.Read(v, d.file)
	}
	if err == nil {
		d.Problems = append(d.Problems, d.misplacedLines()...)
		d.restricted, err = restrictedNICs(v, vmid, d.Config)
	}
	if err != nil {
		return d, fmt.Errorf("vm %d: %w", vmid, err)
	}
	return d, nil
}

// desiredNow is Desired for the tree as it is.
func (a *Agent) desiredNow(vmid uint32) (Desired, error) {
	return a.Desired(view.Of(a.Tree), fmt.Sprint(vmid))
}

func (a *Agent) shutdowns() power.Shutdowns { return power.Shutdowns{Tree: a.Tree, RunDir: a.RunDir} }

// unusableStorages returns the new volumes that a configuration asks of storages that
// cannot be used. Without that, the document of the file would say that they are
// to be made, and only the log why they are not.
func (a *Agent) unusableStorages(d Desired) (problems []string) {
	if a.Storage == nil || d.inputs.Planned { // in a plan, the agent that creates the volumes reports them
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(d.Config)) {
		volume, _, _ := strings.Cut(strings.TrimPrefix(d.Config[key], "file="), ",")
		if storage, _, unmade := guest.NewVolume(volume); unmade && guest.IsVolume(layout.QEMU, key) {
			if err := a.Storage(storage); err != nil {
				problems = append(problems, fmt.Sprintf("%s:%d: %s: %v", a.confPath(d.VMID), d.Lines[key], key, err))
			}
		}
	}
	return problems
}

func missing(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// readConfig returns the settings of a configuration, changes that wait in
// [PENDING] put into effect, and the line of each setting. It says which lines
// cannot be used.
func readConfig(v *view.View, vmid uint32, content string) (file *guest.Config, c cmdline.Config, lines map[string]int, problems []string) {
	file, found := v.ParseGuest(layout.QEMU, vmid, content)
	c = Settings(guestkit.AsStarted(file))
	for _, p := range found {
		problems = append(problems, p.Warning())
	}
	for _, warning := range guest.WithoutEffect(layout.QEMU, content) {
		problems = append(problems, warning.Error())
	}
	lines = map[string]int{}
	for _, line := range text.Lines(content) {
		key, _, setting := strings.Cut(line.Text, ":")
		if strings.HasPrefix(line.Text, "[") && !strings.HasPrefix(line.Text, "[PENDING]") {
			break
		}
		if setting && c[key] != "" {
			lines[key] = line.Number
		}
	}
	return file, c, lines, problems
}

// Settings are the main section of a configuration.
func Settings(file *guest.Config) cmdline.Config {
	c := cmdline.Config{}
	for _, key := range file.Main.Keys() {
		// A blank value says nothing, except that nothing is to be booted.
		if value := file.Main.Get(key); strings.TrimSpace(value) != "" || key == "boot" {
			c[key] = value
		}
	}
	return c
}

// refuseUnknownValues fails for settings with which the VM would get other hardware than was meant.
func refuseUnknownValues(settings cmdline.Config) error {
	c := guest.New(layout.QEMU, 0)
	for key, value := range settings {
		c.Main.Set(key, value)
	}
	return c.StartError()
}

// settle writes the changes that waited for the start of a VM into its file: they
// are in effect from now on.
func (a *Agent) settle(ctx context.Context, d Desired) error {
	read, _ := guest.Parse(layout.QEMU, d.VMID, string(d.Text))
	if read.Pending.Len() == 0 || d.keep {
		return nil
	}
	return a.files().Edit(ctx, d.VMID, func(now *guest.Config) error {
		guestkit.Settle(now, read)
		return nil
	})
}

// at puts file and line of a key before an error about it.
func (a *Agent) at(d Desired, err error) error {
	if about, ok := errors.AsType[*cmdline.KeyError](err); ok && d.Lines[about.Key] > 0 {
		return fmt.Errorf("%s:%d: %w", a.confPath(d.VMID), d.Lines[about.Key], err)
	}
	return fmt.Errorf("vm %d: %w", d.VMID, err)
}
