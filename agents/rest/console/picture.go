package console

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"strconv"
	"syscall"

	"etcpve/agents/kit/task"
	"etcpve/agents/rest/console/rfb"
	"etcpve/agents/rest/console/screen"
	"etcpve/agents/rest/console/spice"
)

// picture shows a terminal to a client of VNC or SPICE, until either of them ends.
func (o Options) picture(ctx context.Context, r task.Request, log *task.Log, to io.ReadWriteCloser, resize func(columns, rows int) error) error {
	width, _ := strconv.Atoi(r.Params[keyWidth]) // 0 if it was not given
	height, _ := strconv.Atoi(r.Params[keyHeight])
	s, err := screen.New(min(width, maxWidth), min(height, maxHeight), to)
	if err == nil && resize != nil {
		err = resize(s.Columns, s.Rows)
	}
	if err != nil {
		return err
	}
	session, end := context.WithCancel(ctx)
	context.AfterFunc(session, func() { to.Close() })
	fed := make(chan error, 1)
	go func() {
		fed <- s.Feed(to)
		end()
	}()
	err = o.view(session, r, log, s)
	if session.Err() != nil || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		err = ctx.Err() // the program or the client has left
	}
	end()
	return errors.Join(err, <-fed)
}

// view serves one client in the protocol that was asked for.
func (o Options) view(ctx context.Context, r task.Request, log *task.Log, s *screen.Screen) error {
	if hash := r.Params[keyHash]; hash != "" {
		l, _, err := o.listen(spiceOwner(r.ID), log)
		if err != nil {
			return err
		}
		defer l.Close()
		return spice.Serve(ctx, l, s, func(password string) bool { return hashOf(password) == hash })
	}
	c, _, err := o.wait(ctx, r, log)
	if err != nil {
		return err
	}
	defer c.Close()
	return rfb.Serve(ctx, c, s, r.Params[keyPath], r.Params[keyPassword])
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}
