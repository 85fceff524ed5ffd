package move

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/agents/storage/space"
)

// What the node that sends a guest asks of the one that takes it. Each is a
// connection of its own that begins with a request.
const (
	askHold   = "hold"   // stays as long as the migration lasts
	askVolume = "volume" // a stream follows, out of which a volume is made
	askBlank  = "blank"  // a volume that QEMU will fill
	AskStart  = "start"  // a QEMU that waits
	AskDisk   = "disk"   // a conversation with QEMU's server of disks follows
	AskReady  = "ready"  // the state is there
	askCommit = "commit" // the configuration is about to come
	askFinish = "finish" // it has come
	askAbort  = "abort"  // it does not come

	AskChannel     = "channel"     // a part of the state follows, once the node has confirmed the connection
	askConnections = "connections" // those that the firewall tracks for the guest
	askMissing     = "missing"     // which of some paths, volumes and bridges the node lacks
	askRoom        = "room"        // how much space a storage has
)

// A Request is the first message of a connection.
type Request struct {
	Ask string

	// Of a volume.
	Storage   string   `json:",omitempty"` // where it goes
	File      string   `json:",omitempty"` // its name there, if it is free
	Format    string   `json:",omitempty"`
	Bytes     int64    `json:",omitempty"` // its size as the guest sees it
	Streams   []string `json:",omitempty"` // the forms it can be sent in, the best first
	Snapshots int      `json:",omitempty"` // how many states travel along
	State     string   `json:",omitempty"` // the snapshot that the stream holds; "" for the present state
	Base      string   `json:",omitempty"` // the snapshot since which it holds the changes
	Onto      string   `json:",omitempty"` // the copy that has Base
	Sparse    bool     `json:",omitempty"` // always set: a receiver of release 2027.1.8 decodes runs of zeros only then
	Others    []string `json:",omitempty"` // the guest's other volumes, whose names the copy must not get
	Stamp     string   `json:",omitempty"` // of the file of a cloud-init volume, see replica.StampOf

	// Of what is to wait for a guest that runs.
	Arrival json.RawMessage `json:",omitempty"` // by its kind
	Disks   []string        `json:",omitempty"` // keys of the drives that are filled

	Channels int `json:",omitempty"` // that the sender offers for the state

	Connections []conntrackEntry `json:",omitempty"`
	Sources     []string         `json:",omitempty"` // paths, volumes and bridges to look for
}

// offer is the volume of a request, as a storage is asked to take it.
func (q Request) offer() storage.Offer {
	return storage.Offer{File: q.File, Format: q.Format, Streams: q.Streams, Snapshots: q.Snapshots > 0}
}

// stream describes the stream that follows a request, in one of its forms.
func (q Request) stream(form string) storage.Stream {
	return storage.Stream{Format: form, Snapshot: q.State, Base: q.Base, Snapshots: q.Snapshots > 0}
}

// An answer is the reply to a request.
type answer struct {
	Error  string `json:",omitempty"`
	Stream string `json:",omitempty"` // the form that was chosen
	Sparse bool   `json:",omitempty"` // always set: a sender of release 2027.1.8 encodes runs of zeros only then
	Volume string `json:",omitempty"` // what was made

	Missing []string `json:",omitempty"` // of the Sources

	Channels int `json:",omitempty"` // that the node takes

	Room space.Room `json:",omitzero"` // of the Storage

	// A source of release 2027.1.8 hands the guest over in one commit only if the answer to askCommit has both.
	Holders  bool `json:",omitempty"`
	Replicas bool `json:",omitempty"`
}

// A remote is the node that takes a guest.
type remote struct {
	from    tunnel.Node
	name    string
	address string
}

// open begins a connection with a request.
func (r remote) open(ctx context.Context, q Request) (*tunnel.Conn, error) {
	c, err := r.from.Dial(ctx, r.name, r.address)
	if err != nil {
		return nil, err
	}
	return begin(ctx, c, q)
}

// begin sends the first request on a connection, which ends with ctx.
func begin(ctx context.Context, c *tunnel.Conn, q Request) (*tunnel.Conn, error) {
	c.Bind(ctx)
	if err := c.Send(q); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// ask sends a request and waits for the answer.
func (r remote) ask(ctx context.Context, q Request) (answer, error) {
	c, err := r.open(ctx, q)
	if err != nil {
		return answer{}, fmt.Errorf("%s: %w", q.Ask, err)
	}
	defer c.Close()
	a, err := hear(c)
	if err != nil {
		err = fmt.Errorf("%s: %w", q.Ask, err)
	}
	return a, err
}

// hear reads an answer.
func hear(c *tunnel.Conn) (a answer, err error) {
	if err := c.Receive(&a); err != nil {
		return a, err
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}
