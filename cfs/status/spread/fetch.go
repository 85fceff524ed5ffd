package spread

import (
	"context"
	"slices"
	"sync"
	"time"

	"etcpve/cfs/status"
)

const (
	// askTimeout bounds one request to a peer.
	askTimeout = 10 * time.Second
	// maxFetches is how many requests run at once. Each goes to another peer, so that one which hangs
	// does not delay the status of all nodes.
	maxFetches = 4
	// maxAnswer keeps an answer within what one message may carry.
	maxAnswer = 4<<20 - 64<<10
	// valueOverhead is the most that a value takes in a message beside its node, key and data.
	valueOverhead = 48
	// logBuckets is the number of parts in which the log is compared. Only parts that differ are sent.
	logBuckets = 64
)

// A source is a peer that has values of a node, or entries of theLog.
type source struct{ peer, node string }

// A lack is something that a peer has and this node may not have.
type lack struct {
	source
	upTo status.Position // zero if it is not known how far the peer is
}

// Came says that a node answers from now on. Its values are fetched from peer, which may be itself.
func (s *Spreader) Came(node, peer string) { s.want(lack{source: source{peer, node}}) }

// want notes a lack; when too many are waiting, the next comparison finds it again.
func (s *Spreader) want(l lack) {
	if !s.isLacking(l) {
		return
	}
	select {
	case s.lacks <- l:
	default:
	}
}

// isLacking reports whether a fetch could bring anything.
func (s *Spreader) isLacking(l lack) bool {
	switch {
	case l.peer == s.node:
		return false
	case l.node == theLog:
		return true
	case !s.isAccepted(l.node):
		return false
	}
	return l.upTo.Run == 0 || !s.store.Position(l.node).Includes(l.upTo)
}

// Run fetches what this node lacks until ctx ends. Several peers announce the same change. So the
// values of a node are fetched from one peer at a time, after which the other announcements are void.
func (s *Spreader) Run(ctx context.Context, g Gossip) {
	var fetching sync.WaitGroup
	defer fetching.Wait()
	var running []source
	waiting, done := map[source]lack{}, make(chan source, maxFetches)
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-s.lacks:
			waiting[l.source] = l
		case ended := <-done:
			running = slices.DeleteFunc(running, func(r source) bool { return r == ended })
		}
		for from, l := range waiting {
			if len(running) == maxFetches {
				break
			}
			if slices.ContainsFunc(running, func(r source) bool { return r.peer == from.peer || r.node == from.node }) {
				continue
			}
			delete(waiting, from)
			if !s.isLacking(l) {
				continue
			}
			running = append(running, from)
			fetching.Go(func() {
				if err := s.fetch(ctx, g, from); err != nil {
					s.logger.Debug("cannot fetch the status from other nodes", "node", from.peer, "err", err)
				}
				done <- from
			})
		}
	}
}

// fetch asks a peer for what this node lacks, and tells the others that news can be had here too.
func (s *Spreader) fetch(ctx context.Context, g Gossip, from source) error {
	w, position := writer{b: []byte{aRequest}}, s.store.Position(from.node)
	w.text(from.node)
	if from.node == theLog {
		for _, sum := range bucketSums(s.log.Entries()) {
			w.number(sum)
		}
	} else {
		w.position(position)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	message, err := s.ask(ctx, from.peer, w.b)
	if err != nil {
		return err
	}
	a, err := decodeAnswer(message)
	if err != nil {
		return err
	}
	hasNews := len(s.log.Merge(a.entries)) > 0
	if s.isAccepted(from.node) {
		values := slices.DeleteFunc(a.values, func(v status.Value) bool { return v.Node != from.node })
		hasNews = s.store.Apply(status.Delta{Node: from.node, From: position, To: a.upTo, Values: values}) || hasNews
	}
	if hasNews {
		s.announce(g, from.node, a.upTo)
	}
	if a.hasMore && s.store.Position(from.node) != position {
		s.want(lack{source: from})
	}
	return nil
}

// Answer replies to another node's request.
func (s *Spreader) Answer(request []byte) ([]byte, error) {
	if len(request) == 0 || request[0] != aRequest {
		return nil, errMalformed
	}
	r := reader{b: request[1:]}
	var a answer
	if node := r.text(); node == theLog {
		var theirs [logBuckets]uint64
		for i := range theirs {
			theirs[i] = r.optional()
		}
		a.entries = entriesThatDiffer(s.log.Entries(), theirs)
	} else {
		a = firstPage(s.store.Since(node, r.position()))
	}
	if r.err != nil {
		return nil, r.err
	}
	return a.encode(), nil
}

// firstPage returns the oldest changes that fit into one answer.
func firstPage(d status.Delta) answer {
	size := 0
	for i, v := range d.Values {
		if size += len(v.Node) + len(v.Key) + len(v.Data) + valueOverhead; size > maxAnswer {
			d.To.Counter = min(d.To.Counter, v.Counter-1)
			return answer{values: d.Values[:i], upTo: d.To, hasMore: true}
		}
	}
	return answer{values: d.Values, upTo: d.To}
}

func bucketSums(entries []status.LogEntry) (sums [logBuckets]uint64) {
	for _, e := range entries {
		h := hashOfEntry(e)
		sums[h%logBuckets] ^= h
	}
	return sums
}

// entriesThatDiffer returns the entries in those buckets for which another node has another sum.
func entriesThatDiffer(entries []status.LogEntry, theirs [logBuckets]uint64) []status.LogEntry {
	own := bucketSums(entries)
	return slices.DeleteFunc(entries, func(e status.LogEntry) bool {
		bucket := hashOfEntry(e) % logBuckets
		return own[bucket] == theirs[bucket]
	})
}
