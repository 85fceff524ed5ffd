package reconcile

import (
	"context"
	"fmt"

	"etcpve/cfs/format/view"
)

// An Agent is a ViewAgent that reads the tree by itself.
type Agent[D, O any, A fmt.Stringer] interface {
	Desired(ctx context.Context, key string) (D, error)
	Observe(ctx context.Context, key string) (O, error)
	Plan(desired D, observed O) []A
	Apply(ctx context.Context, key string, action A) error
	Report(key string, desired D, observed O, err error) Report
}

// New prepares the loop of an agent that reads the tree by itself.
func New[D, O any, A fmt.Stringer](agent Agent[D, O, A], o Options) *Loop {
	return NewLoop(unconverted[D, O, A]{agent}, o)
}

type unconverted[D, O any, A fmt.Stringer] struct{ Agent[D, O, A] }

type undescribed[A fmt.Stringer] struct{ action A }

func (u undescribed[A]) String() string { return u.action.String() }
func (u undescribed[A]) Describe() Step { return Step{Verb: u.String()} }

func (u unconverted[D, O, A]) Desired(_ *view.View, key string) (D, error) {
	return u.Agent.Desired(context.Background(), key)
}

func (u unconverted[D, O, A]) Observe(ctx context.Context, key string, _ D) (O, error) {
	return u.Agent.Observe(ctx, key)
}

func (u unconverted[D, O, A]) Plan(d D, o O) (plan []undescribed[A]) {
	for _, action := range u.Agent.Plan(d, o) {
		plan = append(plan, undescribed[A]{action})
	}
	return plan
}

func (u unconverted[D, O, A]) Apply(ctx context.Context, key string, action undescribed[A]) error {
	return u.Agent.Apply(ctx, key, action.action)
}
