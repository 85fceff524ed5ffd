//go:build !amd64

package hold

import (
	"context"
	"errors"
)

// SetsGroups reports whether Order.Groups is supported on this processor.
const SetsGroups = false

func setGroups(context.Context, int, []uint32) error { return errors.ErrUnsupported }
