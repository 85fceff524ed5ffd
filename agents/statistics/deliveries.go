package statistics

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/section"
)

// errNotSent is the outcome for a server until its first delivery has ended.
var errNotSent = errors.New("nothing has been sent to it yet")

// deliveries are the outcomes of the last sending to each metric server. They are the status of status.cfg.
type deliveries struct {
	publisher reconcile.Publisher

	mu       sync.Mutex
	file     []byte           // nil if there is none
	outcomes map[string]error // by the ID of the server
}

// expect forgets the outcomes of another version of the file.
func (d *deliveries) expect(file []byte, servers []section.Parsed) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !bytes.Equal(file, d.file) {
		d.outcomes = map[string]error{}
		for _, s := range servers {
			d.outcomes[s.ID] = errNotSent
		}
	}
	d.file = file
}

// note records an outcome, unless the file has changed meanwhile.
func (d *deliveries) note(file []byte, id string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes.Equal(file, d.file) {
		d.outcomes[id] = err
	}
}

func (d *deliveries) publish() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := reconcile.Report{Path: ServersFile, Content: d.file, PerNode: true}
	for _, id := range slices.Sorted(maps.Keys(d.outcomes)) {
		if err := d.outcomes[id]; err == errNotSent {
			r.Pending = append(r.Pending, reconcile.Pending{Key: id, Reason: err.Error()})
		} else if err != nil {
			r.Errors = append(r.Errors, fmt.Sprintf("metric server %s: %v", id, err))
		}
	}
	return d.publisher.Publish(r, nil)
}
