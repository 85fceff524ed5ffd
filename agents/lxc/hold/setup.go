package hold

import (
	"fmt"
	"os"

	"etcpve/agents/lxc/inside"
	"etcpve/agents/lxc/setup"
)

// setUp brings the files of the container's distribution up to date with its
// configuration. What cannot be is noted in the log, and keeps nobody from starting.
func (o Order) setUp(dir string, log *os.File, steps func(*setup.Container)) {
	if o.Setup == nil {
		return
	}
	root, err := inside.Open(dir, o.Owner.UID, o.Owner.GID)
	if err != nil {
		fmt.Fprintln(log, "set-up:", err)
		return
	}
	defer root.Close()
	c := setup.New(root, *o.Setup)
	steps(c)
	for _, warning := range c.Warnings {
		fmt.Fprintln(log, "set-up:", warning)
	}
}

// follow rewrites names and addresses in the files of a running container. It takes the holder's
// view of the root, in which no link leads to a mount point or to /proc.
func (o Order) follow(holder int, s *setup.Settings) error {
	log, err := os.OpenFile(o.File(Log), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	o.Setup = s
	o.setUp(fmt.Sprintf("/proc/%d/root%s/rootfs", holder, o.dir()), log, (*setup.Container).Change)
	return log.Close()
}
