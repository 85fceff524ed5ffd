package storage

import "context"

// Hints tell a storage what a volume is activated for. Without them the volume works too.
type Hints struct {
	Windows bool // its guest is a VM with Windows
	EFIDisk bool // it has the variables of the VM's firmware
}

type hintsKey struct{}

// WithHints returns a context for the activation of one volume.
func WithHints(ctx context.Context, h Hints) context.Context {
	return context.WithValue(ctx, hintsKey{}, h)
}

// HintsOf returns what WithHints has put into a context.
func HintsOf(ctx context.Context) Hints {
	h, _ := ctx.Value(hintsKey{}).(Hints)
	return h
}
