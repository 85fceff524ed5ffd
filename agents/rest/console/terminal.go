package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/task"
)

// maxLine is the longest line by which a terminal says whose it is.
const maxLine = 4096

// terminal lets somebody type into something. They say first who they are, as the ticket
// for the console has it: "USER:TICKET".
func (o Options) terminal(ctx context.Context, r task.Request, log *task.Log, to io.ReadWriteCloser, resize func(columns, rows int) error) error {
	if r.Type != "termproxy" {
		return o.picture(ctx, r, log, to, resize)
	}
	c, port, err := o.wait(ctx, r, log)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close(); to.Close() })()
	from := bufio.NewReaderSize(c, maxLine)
	hello, err := from.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("the console's client did not send its ticket: %w", err)
	}
	user, ticket, _ := strings.Cut(strings.TrimSpace(string(hello)), ":")
	who, err := access.ParseCaller(user)
	if err == nil && user != r.User {
		err = errors.New("the console belongs to another user")
	}
	if err == nil {
		err = o.Who.VerifyBoundTicket(ticket, binding(who, r.Params[keyPath], strconv.Itoa(port)))
	}
	if err != nil {
		return err
	}
	if _, err := c.Write([]byte("OK")); err != nil {
		return err
	}
	shown := make(chan error, 1)
	go func() {
		_, err := io.Copy(c, to)
		c.Close()
		shown <- err
	}()
	err = typed(from, to, resize)
	to.Close()
	<-shown
	if err != nil && !errors.Is(err, net.ErrClosed) {
		log.Printf("connection ended: %s", err)
	}
	return ctx.Err()
}

// binding is what a ticket for a console is good for.
func binding(who access.Caller, path, port string) access.Binding {
	return access.Binding{Purpose: access.Console, Caller: who, Path: path, Port: port}
}

// typed passes on what a terminal sends: "0:LENGTH:" and as many bytes that were typed,
// "1:COLUMNS:ROWS:" for a new size, and "2" to keep the connection.
func typed(from *bufio.Reader, to io.Writer, resize func(columns, rows int) error) error {
	for {
		kind, err := from.ReadByte()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		switch kind {
		case '0':
			length, err := number(from)
			if err != nil {
				return err
			}
			if length < 0 {
				return fmt.Errorf("the console's client has sent input with the invalid length %d", length)
			}
			if _, err := io.CopyN(to, from, int64(length)); err != nil {
				return err
			}
		case '1':
			columns, err := number(from)
			if err != nil {
				return err
			}
			rows, err := number(from)
			if err != nil {
				return err
			}
			if resize != nil && columns > 0 && rows > 0 { // a program without a terminal says -1
				if err := resize(columns, rows); err != nil {
					return err
				}
			}
		case '2':
		default:
			return fmt.Errorf("the console's client has sent the invalid message %q", kind)
		}
	}
}

// number reads what is between two colons, of which the first may be read already.
func number(from *bufio.Reader) (int, error) {
	if first, err := from.Peek(1); err == nil && first[0] == ':' {
		if _, err := from.Discard(1); err != nil {
			return 0, err
		}
	}
	text, err := from.ReadSlice(':')
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(string(text[:len(text)-1]), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("terminal: %w", err)
	}
	return int(n), nil
}
