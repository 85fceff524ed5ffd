package job

import (
	"context"

	"etcpve/agents/guest"
)

// WithHookOutput changes the power state of a guest by do, and logs what its hookscript prints
// meanwhile.
func (j Job) WithHookOutput(ctx context.Context, output guest.HookOutput, do func() error) error {
	if c, err := j.Load(ctx, j.VMID); err != nil || !c.Main.Has("hookscript") {
		return do()
	}
	output.Take(j.VMID) // of earlier starts and stops
	err := do()
	// The agent holds the lock while it runs post-start. A script that takes too long is not waited for.
	if unlock, err := j.Lock(ctx, j.VMID); err == nil {
		unlock()
	}
	for _, line := range output.Take(j.VMID) {
		j.Log.Printf("%s", line)
	}
	return err
}
