package reconcile

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
)

var errPanic = errors.New("internal error (panic)")

// Recover calls do and turns a panic in it into an error, after logging its stack.
// The error ends the plan that is being applied.
func Recover(log *slog.Logger, do func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			log.Error("panic", "cause", cause, "stack", string(debug.Stack()))
			err = Abandon(fmt.Errorf("%w: %v; the journal has the stack trace", errPanic, cause))
		}
	}()
	return do()
}

// recovering is Recover for a call into the agent that returns a value.
func recovering[T any](log *slog.Logger, key string, do func() (T, error)) (value T, err error) {
	err = Recover(log.With("key", key), func() (err error) {
		value, err = do()
		return err
	})
	return value, err
}
