// Package vzdump implements the vzdump tool, which calls the backup method of agents/backup/methods
// and can write the archive to standard output.
package vzdump

import (
	"context"
	"errors"
	"io"
	"os"
	"syscall"

	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
)

// New returns the tool of a node, which can have another one do it.
func New(node string, methods []method.Method) *cli.Tool {
	t := tools.Face{Name: "vzdump", Summary: "back up guests", Node: node, Methods: methods}.Tool()
	c := &t.Commands[0]
	c.Options["node"] = method.Node().Help("The node whose guests are backed up; by default, this node.")
	run := c.Run
	c.Run = func(ctx context.Context, c *cli.Call) error {
		if !c.Bool("stdout") {
			return run(ctx, c)
		}
		if other := c.Value("node"); other != "" && other != node {
			return cli.Refused("stdout", "only possible for guests on this node")
		}
		return piped(ctx, c, run)
	}
	return t
}

// piped lets the node's agent write an archive into a pipe that ends in the standard
// output. What is said goes beside it.
func piped(ctx context.Context, c *cli.Call, run func(context.Context, *cli.Call) error) (err error) {
	pipe, remove, err := tools.NamedPipe("archive")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	out := c.Out
	c.Values["stdout"], c.Out = pipe, c.Err
	copied := make(chan error, 1)
	go func() {
		from, err := os.Open(pipe) // waits for who writes
		if err == nil {
			_, err = io.Copy(out, from)
			err = errors.Join(err, from.Close())
		}
		copied <- err
	}()
	err = run(ctx, c)
	// Where nobody has written, the end is to be seen all the same.
	if end, e := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0); e == nil {
		err = errors.Join(err, end.Close())
	}
	return errors.Join(err, <-copied)
}
