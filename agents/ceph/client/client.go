// Package client sends commands to Ceph's monitors and managers.
//
// The commands go through pverados, a child process that keeps one librados connection open. So no
// agent loads Ceph's libraries, and a call that hangs inside them can be ended with the process.
package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/pvefs"
)

// DefaultTimeout limits a command that has no timeout of its own.
const DefaultTimeout = 10 * time.Second

var (
	// ErrNoAnswer means that Ceph could not be reached or did not answer in time. A command that
	// changes something may still have taken effect.
	ErrNoAnswer = errors.New("no answer from Ceph")
	// ErrKeyRefused means that the monitors answer, and do not let the client in.
	ErrKeyRefused = errors.New("the monitors refuse the key in " + cephconf.AdminKeyring + ": it is wrong, or of a type that they do not allow")
	// ErrNotInstalled means that this node has no librados.
	ErrNotInstalled = errors.New("librados is not installed: run pveceph install")
)

// Args are the named arguments of a command, as "ceph --verbose" shows them.
type Args map[string]any

// A Command is a monitor or manager command. The monitors pass the managers' commands on.
type Command struct {
	Prefix  string // such as "osd pool create"
	Args    Args   // "format" is "json" unless it is set here
	Input   []byte // what "ceph -i" would read
	Timeout time.Duration
}

// A Commander runs commands. It is a *Client, or a fake in tests.
type Commander interface {
	// Run returns the command's output. If Ceph refuses the command, the error is an *Error, and
	// the output is returned too.
	Run(ctx context.Context, c Command) ([]byte, error)
}

// An Error is Ceph's refusal of a command. errors.Is matches it with its errno.
type Error struct {
	Prefix  string
	Errno   syscall.Errno
	Message string
}

func (e *Error) Error() string {
	return fmt.Sprintf("ceph %s: %s", e.Prefix, cmp.Or(e.Message, e.Errno.Error()))
}

func (e *Error) Unwrap() error { return e.Errno }

// Decode runs a command and decodes its JSON output into a variable.
func Decode(ctx context.Context, ceph Commander, c Command, into any) error {
	output, err := ceph.Run(ctx, c)
	if err != nil {
		return err
	}
	if err := Unmarshal(output, into); err != nil {
		return fmt.Errorf("ceph %s: unexpected output: %w", c.Prefix, err)
	}
	return nil
}

// stringOrNonNumber matches a JSON string, or what C++ prints for a float that is no finite number.
var stringOrNonNumber = lazyregexp.New(`"(?:[^"\\]|\\.)*"|-?(?:inf|nan)`)

// Unmarshal decodes Ceph's JSON. Some releases of Ceph 18 print a bare inf or nan, which counts as null.
func Unmarshal(output []byte, into any) error {
	if !json.Valid(output) {
		output = stringOrNonNumber.ReplaceAllFunc(output, func(token []byte) []byte {
			if token[0] == '"' {
				return token
			}
			return []byte("null")
		})
	}
	return json.Unmarshal(output, into)
}

// Query is Decode for a command with the default timeout.
func Query[T any](ctx context.Context, ceph Commander, prefix string, args Args) (result T, err error) {
	err = Decode(ctx, ceph, Command{Prefix: prefix, Args: args}, &result)
	return result, err
}

// A Client runs commands concurrently on one connection. It connects at the first command, and again
// after a command has timed out or the keyring has changed, as it does for a new cluster.
type Client struct {
	Conf    string // the path of ceph.conf
	Keyring string
	Name    string // default client.admin
	Program string // default: the pverados that is installed with this program

	mu      sync.Mutex
	current *helper
	key     []byte // the content of the keyring when current was started
}

// New returns the administrator's client for the cluster that is configured below tree.
func New(tree pvefs.Tree) *Client {
	return &Client{Conf: tree.Path(cephconf.Path), Keyring: tree.Path(cephconf.AdminKeyring)}
}

// Run implements Commander.
func (c *Client) Run(ctx context.Context, command Command) ([]byte, error) {
	fields := Args{"prefix": command.Prefix, "format": "json"}
	maps.Copy(fields, command.Args)
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(fields); err != nil {
		return nil, fmt.Errorf("ceph %s: %w", command.Prefix, err)
	}
	timeout := cmp.Or(command.Timeout, DefaultTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%w within %s", ErrNoAnswer, timeout))
	defer cancel()
	response, err := c.call(ctx, Request{Command: string(bytes.TrimSpace(encoded.Bytes())), Input: command.Input})
	if err != nil {
		return nil, fmt.Errorf("ceph %s: %w", command.Prefix, err)
	}
	if response.Errno != 0 {
		return response.Output, &Error{command.Prefix, syscall.Errno(response.Errno), response.Message}
	}
	return response.Output, nil
}

func (c *Client) call(ctx context.Context, request Request) (Response, error) {
	if ctx.Err() != nil {
		return Response{}, context.Cause(ctx)
	}
	h, err := c.acquire()
	if err != nil {
		return Response{}, err
	}
	defer h.release()
	return h.call(ctx, request)
}

// acquire returns a helper that stays alive until it is released.
func (c *Client) acquire() (*helper, error) {
	key, unreadable := os.ReadFile(c.Keyring)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && unreadable == nil && !bytes.Equal(key, c.key) {
		c.current.retire()
	}
	if c.current != nil && c.current.acquire() {
		return c.current, nil
	}
	program := c.Program
	if program == "" {
		program, _ = host.Own("pverados")
	}
	h, err := startHelper(program, cmp.Or(c.Name, "client.admin"), c.Conf, c.Keyring)
	c.current, c.key = h, key
	return h, err
}

// Close ends the connection once the running commands are done. A later command connects again.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		c.current.retire()
	}
}
