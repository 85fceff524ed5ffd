package lxc

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/lxc/record"
	"etcpve/agents/lxc/settings"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Desired is what the files ask of one container.
type Desired struct {
	VMID   uint32
	Text   []byte            // the configuration file; nil if there is none
	Main   *guest.Section    // what waits for a start in effect
	Config map[string]string // the same

	Standing      holder.Standing
	PowerFile     power.File
	power.Request // what the power file means on this node; Observe finds it, and Plan puts it here

	Problems []string      // lines of the file that cannot be used, or have no effect
	file     *guest.Config // nil if there is none
	inputs   readiness.Files
}

func vmidOf(key string) (uint32, error) {
	vmid, ok := layout.ParseVMID(key)
	if !ok {
		return 0, fmt.Errorf("ct %s: not a VMID", key)
	}
	return vmid, nil
}

// Desired reads the configuration and the power file of a container.
func (a *Agent) Desired(v *view.View, key string) (Desired, error) {
	vmid, err := vmidOf(key)
	if err != nil {
		return Desired{}, err
	}
	d := Desired{VMID: vmid}
	if d.Text, d.Standing, err = a.files().ReadIn(v, vmid); err == nil && d.Text != nil {
		file, problems := v.ParseGuest(layout.LXC, vmid, string(d.Text))
		for _, p := range problems {
			d.Problems = append(d.Problems, p.Warning())
		}
		d.file, d.Main = file, guestkit.AsStarted(file).Main
		for _, c := range guest.Conflicts(d.Main) {
			d.Problems = append(d.Problems, c.Error())
		}
		d.Config = record.Values(d.Main)
		d.PowerFile, err = power.ReadFile(v, vmid)
	}
	if err == nil {
		d.inputs, err = readiness.Read(v, d.file)
	}
	if err != nil {
		return d, fmt.Errorf("ct %d: %w", vmid, err)
	}
	return d, nil
}

func (a *Agent) shutdowns() power.Shutdowns { return power.Shutdowns{Tree: a.Tree, RunDir: a.RunDir} }

// settle writes the changes that waited for the start of a container into its file: they
// are in effect from now on.
func (a *Agent) settle(ctx context.Context, d Desired) error {
	read, _ := guest.Parse(layout.LXC, d.VMID, string(d.Text))
	if read.Pending.Len() == 0 {
		return nil
	}
	return a.files().Edit(ctx, d.VMID, func(now *guest.Config) error {
		guestkit.Settle(now, read)
		return nil
	})
}

// at puts file and line of a key before an error about it.
func (a *Agent) at(d Desired, err error) error {
	if about, ok := errors.AsType[*settings.KeyError](err); ok {
		for _, line := range text.Lines(string(d.Text)) {
			if strings.HasPrefix(line.Text, about.Key+":") {
				return fmt.Errorf("%s:%d: %w", a.files().Path(d.VMID), line.Number, err)
			}
		}
	}
	return fmt.Errorf("ct %d: %w", d.VMID, err)
}
