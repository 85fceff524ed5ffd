package links

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/network/links/kernel"
	"etcpve/agents/network/links/plan"
)

// An AddressInUseError says that another host has answered for an address that a link was to get.
type AddressInUseError struct {
	Link    string
	Address netip.Addr
	MAC     net.HardwareAddr
}

func (e *AddressInUseError) Error() string {
	return fmt.Sprintf("%s: the address %s is in use by the host with the MAC address %s", e.Link, e.Address, e.MAC)
}

// carrierTimeout is how long a card that has just been brought up gets to find its switch.
const carrierTimeout = 5 * time.Second

// probeAddresses probes the address of the first step if it needs that, and at the same time those of
// the steps that directly follow it. The error is an *AddressInUseError if one is taken.
func (a *applier) probeAddresses(ctx context.Context, steps []Step) error {
	if !steps[0].Probe {
		return nil
	}
	var probes sync.WaitGroup
	errs := make([]error, len(steps))
	for n, step := range steps {
		if step.Action != plan.AddAddress {
			break
		}
		if step.Probe && !a.probed[step.String()] {
			a.probed[step.String()] = true
			probes.Go(func() { errs[n] = probeAddress(ctx, step) })
		}
	}
	probes.Wait()
	return cmp.Or(errs...)
}

func probeAddress(ctx context.Context, step Step) error {
	awaitCarrier(ctx, step)
	address := step.Address.Prefix.Addr()
	mac, err := kernel.FindHolder(ctx, step.Link, address)
	switch {
	case err != nil:
		return fmt.Errorf("%s: probe the address %s: %w", step.Link, address, err)
	case mac != nil:
		return &AddressInUseError{step.Link, address, mac}
	}
	return nil
}

// awaitCarrier waits until the link of a step and one of its cards can send. It gives up in silence,
// because a card may be unplugged, and leaves the caller half of its time.
func awaitCarrier(ctx context.Context, step Step) {
	timeout := carrierTimeout
	if deadline, has := ctx.Deadline(); has {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	isReady := func() bool { return kernel.IsRunning(step.Link) && slices.ContainsFunc(step.Cards, kernel.IsRunning) }
	for len(step.Cards) > 0 && !isReady() {
		if wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}
