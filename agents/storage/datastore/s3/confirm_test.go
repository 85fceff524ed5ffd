package s3

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/index"
	"etcpve/cfs/layout/pvefs"
)

// A chunkServer answers look-ups and listings of a fixed set of objects, and counts them.
type chunkServer struct {
	keys           []string // sorted
	pages, lookups atomic.Int64
}

func (s *chunkServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodHead {
		s.lookups.Add(1)
		if _, found := slices.BinarySearch(s.keys, strings.TrimPrefix(r.URL.Path, "/bucket/")); !found {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", "1")
		return
	}
	s.pages.Add(1)
	prefix := r.FormValue("prefix")
	first, _ := slices.BinarySearch(s.keys, prefix)
	end, _ := slices.BinarySearch(s.keys, prefix+"~")
	if next, err := strconv.Atoi(r.FormValue("continuation-token")); err == nil {
		first = next
	}
	next := min(first+keysPerPage, end)
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", next < end, next)
	for _, key := range s.keys[first:next] {
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>1</Size></Contents>", key)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func TestChunksAreConfirmedWithFewRequests(t *testing.T) {
	for name, c := range map[string]struct{ wanted, inBucket, pages, mostLookups int }{
		"a small backup":                  {20, 1000, 0, 20},
		"most of the bucket":              {20000, 24000, 32, 0},
		"a small share of a large bucket": {200, 64000, 16, 200},
	} {
		t.Run(name, func(t *testing.T) {
			chunks, i := &chunkServer{}, index.NewDynamic()
			for n := range c.inBucket {
				digest := sha256.Sum256([]byte(strconv.Itoa(n)))
				chunks.keys = append(chunks.keys, "store/"+backend.ChunkPath(digest))
				if n < c.wanted {
					check(t, errors.Join(i.Append(1, digest), i.Append(1, digest)))
				}
			}
			slices.Sort(chunks.keys)
			server := httptest.NewServer(chunks)
			defer server.Close()
			store, err := New(Options{Endpoint: server.URL, Bucket: "bucket", Datastore: "store", AccessKey: "a", SecretKey: "b", Tree: pvefs.At(t.TempDir())})
			check(t, err)
			check(t, store.confirmChunks(t.Context(), []*index.Index{i}))
			if pages, lookups := int(chunks.pages.Load()), int(chunks.lookups.Load()); pages != c.pages || lookups > c.mostLookups {
				t.Errorf("got %d pages and %d look-ups, want %d and at most %d", pages, lookups, c.pages, c.mostLookups)
			}
			check(t, i.Append(1, sha256.Sum256([]byte("lost"))))
			if err := store.confirmChunks(t.Context(), []*index.Index{i}); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("with a missing chunk: got %v, want ErrNotExist", err)
			}
		})
	}
}
