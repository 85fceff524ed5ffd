package task

import (
	"context"
	"errors"
	"strconv"
	"time"

	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/pvefs"
)

// Delayed is the answer to who has a task done: its UPID, or nothing if it is done
// within the time that the caller grants, a parameter in seconds.
func Delayed(ctx context.Context, tree pvefs.Tree, name, seconds string) (any, error) {
	limit, err := strconv.Atoi(seconds)
	if err != nil { // none was given
		return name, nil
	}
	id, err := upid.Parse(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(limit)*time.Second)
	defer cancel()
	status, err := Await(ctx, tree, id)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return name, nil
	case err != nil:
		return nil, err
	case !(File{Status: status}).Fine():
		return nil, errors.New(status)
	}
	return nil, nil
}
