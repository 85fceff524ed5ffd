package lxc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	book "etcpve/agents/guest"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/record"
	"etcpve/agents/lxc/settings"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Desired is what the files ask of one container.
type Desired struct {
	VMID   uint32
	Text   []byte            // the configuration file; nil if there is none
	Main   *guest.Section    // what waits for a start in effect
	Config map[string]string // the same
	power.Request

	Problems []string // lines of the file that cannot be used, or have no effect
}

func vmidOf(key string) (uint32, error) {
	vmid, ok := layout.ParseVMID(key)
	if !ok {
		return 0, fmt.Errorf("ct %s: not a VMID", key)
	}
	return vmid, nil
}

func missing(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// Desired reads the configuration and the power file of a container.
func (a *Agent) Desired(ctx context.Context, key string) (Desired, error) {
	vmid, err := vmidOf(key)
	if err != nil {
		return Desired{}, err
	}
	d := Desired{VMID: vmid}
	switch d.Text, err = os.ReadFile(filepath.Join(a.Tree, a.files().Path(vmid))); {
	case missing(err):
		a.appends.Warnings(vmid, "", nil, nil)
		a.sizes.warnings(ctx, a.Storages, vmid, nil)
		return d, nil
	case err != nil:
		return d, fmt.Errorf("ct %d: %w", vmid, err)
	}
	file, problems := guest.Parse(layout.LXC, vmid, string(d.Text))
	for _, p := range problems {
		d.Problems = append(d.Problems, p.Place.Error())
	}
	d.Main = book.AsStarted(file).Main
	d.Problems = slices.Concat(d.Problems, a.appends.Warnings(vmid, a.files().Path(vmid), d.Text, file), a.sizes.warnings(ctx, a.Storages, vmid, d.Main))
	d.Config = record.Values(d.Main)
	if d.Request, err = a.Boot.ReadRequest(vmid, d.Text, a.shutdowns()); err != nil {
		return d, err
	}
	if d.Power.On() {
		if r, _, _ := a.records().Load(vmid); !host.Proc.Alive(r.Holder) { // Observe says if it cannot be read
			d.Deferred = a.locking().WhyDeferred(vmid, d.Text)
		}
	}
	skipFor, err := os.ReadFile(a.records().File(vmid, record.SkipLock))
	d.SkipLock = d.SkipLock || err == nil && power.State(skipFor) == d.Power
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
		book.Settle(now, read)
		return nil
	})
}

// at puts file and line of a key before an error about it.
func (a *Agent) at(d Desired, err error) error {
	var about *settings.KeyError
	if errors.As(err, &about) {
		for _, line := range text.Lines(string(d.Text)) {
			if strings.HasPrefix(line.Text, about.Key+":") {
				return fmt.Errorf("%s:%d: %w", a.files().Path(d.VMID), line.Number, err)
			}
		}
	}
	return fmt.Errorf("ct %d: %w", d.VMID, err)
}
