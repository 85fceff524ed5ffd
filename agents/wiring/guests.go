package wiring

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
)

// guests is what the unit pve-guests runs: "stop" shuts the node's guests down before
// the node goes, while the agents still run; "start" takes that back. After a boot
// there is nothing to take back, and the agents start what is to be started.
func guests(ctx context.Context, p env, args []string) int {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: shortTime}))
	boot := p.boot("", log)
	var err error
	switch {
	case len(args) == 1 && args[0] == "start":
		err = errors.Join(boot.Stay(), p.bitmaps().Backups.NoteShutdown(false))
	case len(args) == 1 && args[0] == "stop":
		err = errors.Join(isThere(p.Tree), boot.Leave(ctx, p.kinds(log).Runs), p.bitmaps().Backups.NoteShutdown(true))
	default:
		fmt.Fprintln(os.Stderr, "usage: pveagent guests start|stop")
		return 2
	}
	if err != nil {
		log.Error("guests", "err", err)
		return 1
	}
	return 0
}
