package pvefs

import "context"

// A CheckFunc refuses a change of a file.
type CheckFunc func(tree Tree, name string, before, after []byte) error

type checkKey struct{}

// WithCheck returns a context in which Edit saves only what check accepts, and what the
// checks of ctx accept.
func WithCheck(ctx context.Context, check CheckFunc) context.Context {
	return context.WithValue(ctx, checkKey{}, CheckFunc(func(tree Tree, name string, before, after []byte) error {
		if err := tree.Check(ctx, name, before, after); err != nil {
			return err
		}
		return check(tree, name, before, after)
	}))
}

// WithoutChecks returns a context in which the checks of ctx do not apply.
func WithoutChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkKey{}, nil)
}

// Check applies the checks of a context, if it has any.
func (t Tree) Check(ctx context.Context, name string, before, after []byte) error {
	if check, ok := ctx.Value(checkKey{}).(CheckFunc); ok {
		return check(t, name, before, after)
	}
	return nil
}
