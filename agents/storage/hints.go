package storage

import "context"

// Hints tell a storage what a volume is activated for. The volume also works without them.
type Hints struct {
	Windows bool // its guest is a VM with Windows
	EFIDisk bool // it has the variables of the VM's firmware
}

type hintsKey struct{}

// WithHints returns a context for the activation of one volume.
func WithHints(ctx context.Context, u Hints) context.Context {
	return context.WithValue(ctx, hintsKey{}, u)
}

// HintsFrom returns what WithHints has put into a context.
func HintsFrom(ctx context.Context) Hints {
	u, _ := ctx.Value(hintsKey{}).(Hints)
	return u
}
