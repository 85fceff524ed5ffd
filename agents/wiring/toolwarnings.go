package wiring

import (
	"context"
	"fmt"
	"io"
	"log/slog"
)

// toolWarnings prints what the agents' packages log in a command line tool: warnings and errors only, as plain lines.
type toolWarnings struct{ to io.Writer }

func (toolWarnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (h toolWarnings) Handle(_ context.Context, r slog.Record) error {
	line := "warning: " + r.Message
	for a := range r.Attrs {
		line += ": " + a.Value.String()
	}
	_, err := fmt.Fprintln(h.to, line)
	return err
}

func (h toolWarnings) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h toolWarnings) WithGroup(string) slog.Handler { return h }
