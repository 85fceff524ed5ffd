package ipam

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/proxy"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/layout/pvefs"
)

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 32 << 20
)

// ErrUnreachable marks a request that got no response.
var ErrUnreachable = errors.New("the server is unreachable")

// A Client sends JSON requests to an IPAM system or a DNS server.
type Client struct {
	HTTP *http.Client

	url                        string
	header, credential, secret string
}

// NewClient returns a client that uses the proxy of datacenter.cfg and the server's fingerprint.
// It authenticates with a header whose value is the scheme, if there is one, and the secret.
func NewClient(tree pvefs.Tree, server sdn.Server, header, scheme, secret string) *Client {
	transport := proxy.Transport(tree)
	transport.TLSClientConfig = endpoint.Trust(server.Get("fingerprint"))
	keepSecretHere := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{
		HTTP: &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: keepSecretHere},
		url:  strings.TrimRight(server.Get("url"), "/"), header: header, credential: strings.TrimSpace(scheme + " " + secret), secret: secret,
	}
}

// A StatusError is a response that reports a failure.
type StatusError struct {
	Status  int
	Message string
}

func (e *StatusError) Error() string { return e.Message }

// HasStatus reports whether an error is a response with an HTTP status.
func HasStatus(err error, status int) bool {
	e, ok := errors.AsType[*StatusError](err)
	return ok && e.Status == status
}

// Do sends a request for a path below the server's URL. Body and response may be nil.
func (c *Client) Do(ctx context.Context, verb, path string, body, response any) error {
	var content []byte
	if body != nil {
		content, _ = json.Marshal(body) // plain data
	}
	r, err := http.NewRequestWithContext(ctx, verb, c.url+path, bytes.NewReader(content))
	if err != nil {
		return errors.New("url: not a valid URL") // the error would show a password in it
	}
	r.Header.Set("Content-Type", "application/json; charset=UTF-8")
	r.Header.Set(c.header, c.credential)
	answer, err := c.HTTP.Do(r)
	if e, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("%w: %w", ErrUnreachable, e.Err)
	}
	defer answer.Body.Close()
	if content, err = io.ReadAll(io.LimitReader(answer.Body, maxResponse)); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	request := verb + " " + r.URL.Path
	if answer.StatusCode/100 != 2 {
		return &StatusError{answer.StatusCode, fmt.Sprintf("%s: %s: %s", request, answer.Status, c.excerpt(content))}
	}
	if response != nil && len(content) > 0 && json.Unmarshal(content, response) != nil {
		return fmt.Errorf("%s: unexpected response: %s", request, c.excerpt(content))
	}
	return nil
}

// excerpt returns the beginning of a response for an error message, without the secret.
func (c *Client) excerpt(content []byte) string {
	text := string(content)
	if c.secret != "" {
		text = strings.ReplaceAll(text, c.secret, secret.Mask)
	}
	return strings.Join(strings.Fields(strings.ToValidUTF8(text[:min(len(text), 200)], "")), " ")
}
