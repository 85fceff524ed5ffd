package draft

import "context"

// A CheckFunc refuses a change of the file at path.
type CheckFunc func(path string, before, after []byte) error

type checkKey struct{}

// WithCheck returns a context in which Edit saves only what check accepts, and what the
// checks of ctx accept.
func WithCheck(ctx context.Context, check CheckFunc) context.Context {
	return context.WithValue(ctx, checkKey{}, CheckFunc(func(path string, before, after []byte) error {
		if err := Check(ctx, path, before, after); err != nil {
			return err
		}
		return check(path, before, after)
	}))
}

// WithoutChecks returns a context in which the checks of ctx do not apply.
func WithoutChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkKey{}, nil)
}

// Check applies the checks of a context, if it has any.
func Check(ctx context.Context, path string, before, after []byte) error {
	if check, ok := ctx.Value(checkKey{}).(CheckFunc); ok {
		return check(path, before, after)
	}
	return nil
}
