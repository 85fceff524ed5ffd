package draft

import "context"

// A CheckFunc refuses a change of the file at path.
type CheckFunc func(path string, before, after []byte) error

type checkKey struct{}

// WithCheck returns a context in which Edit saves only what check accepts.
func WithCheck(ctx context.Context, check CheckFunc) context.Context {
	return context.WithValue(ctx, checkKey{}, check)
}

// Check applies the check of a context, if it has one.
func Check(ctx context.Context, path string, before, after []byte) error {
	if check, ok := ctx.Value(checkKey{}).(CheckFunc); ok {
		return check(path, before, after)
	}
	return nil
}
