package spread

import (
	"encoding/binary"
	"errors"

	"etcpve/cfs/status"
)

// A message begins with one of these. Readers ignore bytes after the last field that they know, and
// take missing positions and sums at the end for zero. That asks for everything, and promises nothing.
const (
	aValue   byte = iota + 1 // news: one value
	anEntry                  // news: one entry of the cluster log
	aNotice                  // news: its sender has values or entries that can be fetched
	aDigest                  // state: what its sender knows
	aRequest                 // asks for the values of a node since a position, or for the log
	anAnswer                 // values and log entries
)

// Bounds of what is read from the network.
const (
	maxText  = 4 << 10  // names, keys, messages
	maxCount = 64 << 10 // elements of a list
)

var errMalformed = errors.New("another node has sent a malformed status message")

// A writer appends fields to a message.
type writer struct{ b []byte }

func (w *writer) number(n uint64) { w.b = binary.AppendUvarint(w.b, n) }

func (w *writer) text(s string) {
	w.number(uint64(len(s)))
	w.b = append(w.b, s...)
}

func (w *writer) value(v status.Value) {
	w.text(v.Node)
	w.number(uint64(v.Kind))
	w.text(v.Key)
	w.number(v.Counter)
	w.number(uint64(v.Time))
	w.number(uint64(v.Expires))
	if v.Data == nil {
		w.number(0)
		return
	}
	w.number(uint64(len(v.Data)) + 1)
	w.b = append(w.b, v.Data...)
}

func (w *writer) position(p status.Position) {
	w.number(p.Run)
	w.number(p.Counter)
}

func (w *writer) entry(e status.LogEntry) {
	for _, n := range []uint64{uint64(e.UID), uint64(e.Time), uint64(e.Priority), uint64(e.PID)} {
		w.number(n)
	}
	for _, s := range []string{e.Tag, e.Node, e.User, e.Message} {
		w.text(s)
	}
}

// A reader takes fields from a message; after the first mistake it returns
// zeros and err is set.
type reader struct {
	b   []byte
	err error
}

func (r *reader) number() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[size:]
	return n
}

// optional reads a number that may be missing at the end of a message.
func (r *reader) optional() uint64 {
	if len(r.b) == 0 {
		return 0
	}
	return r.number()
}

func (r *reader) position() status.Position {
	return status.Position{Run: r.optional(), Counter: r.optional()}
}

func (r *reader) bytes(limit uint64) []byte {
	n := r.number()
	if n > limit || n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) text() string { return string(r.bytes(maxText)) }

func (r *reader) count() int {
	n := r.number()
	if n > maxCount {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) fail() {
	r.err, r.b = errMalformed, nil
}

func (r *reader) value() (v status.Value) {
	v.Node = r.text()
	v.Kind = status.Kind(r.number())
	v.Key = r.text()
	v.Counter = r.number()
	v.Time = int64(r.number())
	v.Expires = int64(r.number())
	size := r.number()
	if size == 0 {
		return v
	}
	if size--; size > status.MaxValue || size > uint64(len(r.b)) {
		r.fail()
		return v
	}
	v.Data = append([]byte{}, r.b[:size]...)
	r.b = r.b[size:]
	return v
}

func (r *reader) entry() (e status.LogEntry) {
	e.UID = uint32(r.number())
	e.Time = int64(r.number())
	e.Priority = int(r.number())
	e.PID = int(r.number())
	e.Tag, e.Node, e.User, e.Message = r.text(), r.text(), r.text(), r.text()
	return e
}

// An answer is the reply to a request: changes of one node's values, or entries of the log.
type answer struct {
	values  []status.Value
	entries []status.LogEntry
	upTo    status.Position // see status.Delta
	hasMore bool            // later changes did not fit
}

func (a answer) encode() []byte {
	w := writer{b: []byte{anAnswer}}
	w.number(uint64(len(a.values)))
	for _, v := range a.values {
		w.value(v)
	}
	w.number(uint64(len(a.entries)))
	for _, e := range a.entries {
		w.entry(e)
	}
	w.position(a.upTo)
	if a.hasMore {
		w.number(1)
	}
	return w.b
}

func decodeAnswer(message []byte) (a answer, err error) {
	if len(message) == 0 || message[0] != anAnswer {
		return a, errMalformed
	}
	r := reader{b: message[1:]}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		a.values = append(a.values, r.value())
	}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		a.entries = append(a.entries, r.entry())
	}
	a.upTo, a.hasMore = r.position(), r.optional() != 0
	return a, r.err
}
