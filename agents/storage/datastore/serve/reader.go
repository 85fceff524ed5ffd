package serve

import (
	"bytes"
	"net/http"
	"net/url"

	"etcpve/agents/storage/datastore"
)

// A reader is the session of somebody who reads a backup: its files, and the chunks of those
// indexes that were read.
type reader struct {
	source datastore.Source
	known  knownChunks
}

func (s *reader) handler() http.Handler {
	return calls(map[string]call{"GET /download": s.download, "GET /chunk": s.chunk, "GET /speedtest": patterns}, unguarded)
}

func (s *reader) download(r *http.Request, values url.Values) (any, error) {
	return s.known.send(r.Context(), values.Get("file-name"), s.source.File, s.source.Index)
}

func (s *reader) chunk(r *http.Request, values url.Values) (any, error) {
	sum, err := digest(values, "digest")
	if err != nil {
		return nil, err
	}
	size, err := s.known.Size(sum)
	if err != nil {
		return nil, err
	}
	if size == 0 {
		return nil, &refusal{http.StatusUnauthorized, bad("the client may not read chunk %s: it belongs to no backup index that the client has downloaded", sum)}
	}
	data, err := s.source.Chunk(r.Context(), sum)
	return bytes.NewReader(data), err
}
