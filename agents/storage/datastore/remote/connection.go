package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
)

// Times after which a connection counts as lost, where nothing comes or goes.
const (
	silence = 30 * time.Second
	pong    = 15 * time.Second
	stuck   = time.Minute
)

// A connection is for one snapshot. What is asked on it may be asked at the same time.
type connection struct {
	host string
	http *http.ClientConn
}

// connect begins a session in one of the two protocols.
func (s *Store) connect(ctx context.Context, what, protocol string, n datastore.Snapshot) (*connection, error) {
	c, err := s.enter(ctx)
	if err != nil {
		return nil, err
	}
	v := of(n)
	v.Set("store", s.o.Datastore)
	socket, err := c.Upgrade(ctx, what+"?"+v.Encode(), protocol)
	if err != nil {
		return nil, s.about(err)
	}
	t := &http.Transport{DisableCompression: true, Protocols: new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return socket, nil },
		HTTP2:       &http.HTTP2Config{SendPingTimeout: silence, PingTimeout: pong, WriteByteTimeout: stuck, MaxReadFrameSize: 1 << 20}}
	t.Protocols.SetUnencryptedHTTP2(true) // below it is TLS
	h, err := t.NewClientConn(ctx, "http", s.o.Host+":"+s.o.Port)
	if err != nil {
		return nil, errors.Join(s.about(err), socket.Close())
	}
	return &connection{s.o.Host, h}, nil
}

func (c *connection) Close() error { return c.http.Close() }

// get returns what the server sends of something, of which it says so much at most.
func (c *connection) get(ctx context.Context, what string, values url.Values, most int64) ([]byte, error) {
	return c.do(ctx, http.MethodGet, what, values, "", nil, most)
}

// tell says something to the server, and reads its answer.
func (c *connection) tell(ctx context.Context, what string, values url.Values, body []byte, into any) error {
	return c.answered(ctx, http.MethodPost, what, values, "application/octet-stream", body, into)
}

// maxAnswer is the most that the server says about something, in bytes.
const maxAnswer = 1 << 20

func (c *connection) answered(ctx context.Context, method, what string, values url.Values, kind string, body []byte, into any) error {
	text, err := c.do(ctx, method, what, values, kind, body, maxAnswer)
	if err != nil || into == nil {
		return err
	}
	if err := json.Unmarshal(text, &struct{ Data any }{into}); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func (c *connection) do(ctx context.Context, method, what string, values url.Values, kind string, body []byte, most int64) ([]byte, error) {
	answer, err := c.request(ctx, method, what, values, kind, body)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	text, err := io.ReadAll(io.LimitReader(answer, most+1))
	switch {
	case err != nil:
		return nil, c.lost(ctx, what, err)
	case int64(len(text)) > most:
		return nil, fmt.Errorf("%s: the response is longer than %d bytes", what, most)
	}
	return text, nil
}

// maxIndex is the longest index, in bytes: that of a disk of 512 TiB.
const maxIndex = 4 << 30

// getIndex downloads an index.
func (c *connection) getIndex(ctx context.Context, what string, values url.Values) (*index.Index, error) {
	answer, err := c.request(ctx, http.MethodGet, what, values, "", nil)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	i, err := index.Read(http.MaxBytesReader(nil, answer, maxIndex))
	if err != nil {
		return nil, fmt.Errorf("%s: backup server %s: %w", what, c.host, err)
	}
	return i, nil
}

// request returns the body of an answer that is no refusal.
func (c *connection) request(ctx context.Context, method, what string, values url.Values, kind string, body []byte) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+net.JoinHostPort(strings.Trim(c.host, "[]"), Port)+"/"+what+"?"+values.Encode(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != nil {
		r.Header.Set("Content-Type", kind)
	}
	answer, err := c.http.RoundTrip(r)
	if err != nil {
		return nil, c.lost(ctx, what, err)
	}
	if answer.StatusCode == http.StatusOK {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	reason, err := io.ReadAll(io.LimitReader(answer.Body, 4096))
	if err != nil {
		return nil, c.lost(ctx, what, err)
	}
	return nil, known(&endpoint.Refused{Path: what, Code: answer.StatusCode, Status: answer.Status, Reason: strings.TrimSpace(string(reason))})
}

// lost is an error of the connection itself.
func (c *connection) lost(ctx context.Context, what string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", what, context.Cause(ctx))
	}
	return fmt.Errorf("%s: the connection to backup server %s is lost: %w", what, c.host, err)
}
