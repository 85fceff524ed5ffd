package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/pull"
	"etcpve/agents/storage/datastore/s3/s3test"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/long"
)

func TestWithARealServer(t *testing.T) {
	long.Test(t, "s3")
	server := s3test.Start(t)
	for name, test := range map[string]func(*testing.T, *site){
		"conformance":          func(t *testing.T, s *site) { datastoretest.Conform(t, s.open(t, nil)) },
		"layout":               testLayout,
		"garbage":              testGarbage,
		"reuse-during-sweep":   testReuseDuringSweep,
		"cut-connections":      testCutConnections,
		"failures":             testFailuresDeleteNothing,
		"locked-long-listing":  testLongListing,
		"verification":         testVerification,
		"lost-chunk":           testLostChunk,
		"locked-lost-chunk":    testLostChunk,
		"locked-pull":          testPullAfterLoss,
		"limited-keys":         testLimitedKeys,
		"recovery":             testRecovery,
		"read-ahead":           testReadAhead,
		"foreign":              testForeignDatastore,
		"locked-deletion":      testLockedBackupsSurvive,
		"locked-reuse":         testReusedChunksAreLocked,
		"lock-without-support": testLockNeedsSupport,
	} {
		t.Run(name, func(t *testing.T) {
			s := &site{Server: server, bucket: name}
			server.MakeBucket(t, name, strings.HasPrefix(name, "locked"))
			s.listen(t)
			test(t, s)
		})
	}
}

// A site is a bucket behind a proxy that can cause faults.
type site struct {
	*s3test.Server
	bucket, endpoint string
	intercept        atomic.Pointer[interceptor]
}

// An interceptor answers a request, or passes it on.
type interceptor func(w http.ResponseWriter, r *http.Request, pass http.Handler)

func (s *site) listen(t *testing.T) {
	pass := s.Proxy()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := s.intercept.Load(); f != nil && *f != nil {
			(*f)(w, r, pass)
			return
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.endpoint = proxy.URL
}

func (s *site) set(f interceptor) { s.intercept.Store(&f) }

// open returns a store whose unused chunks are garbage at once.
func (s *site) open(t *testing.T, change func(*Options)) *Store {
	o := Options{Endpoint: s.endpoint, Bucket: s.bucket, Datastore: "store", AccessKey: s3test.AccessKey, SecretKey: s3test.SecretKey, Tree: pvefs.At(t.TempDir()), User: "root@pam"}
	if change != nil {
		change(&o)
	}
	store, err := New(o)
	check(t, err)
	store.grace = -time.Hour
	return store
}

// keys lists objects without the code under test.
func (s *site) keys(t *testing.T, prefix string) (keys []string) {
	t.Helper()
	for o := range s.Client.ListObjectsIter(t.Context(), s.bucket, minio.ListObjectsOptions{Prefix: "store/" + prefix, Recursive: true}) {
		check(t, o.Err)
		keys = append(keys, o.Key)
	}
	return keys
}

func (s *site) write(t *testing.T, key, content string) {
	t.Helper()
	options := minio.PutObjectOptions{DisableContentSha256: true} // Ceph 16 refuses a streaming signature of no data
	_, err := s.Client.PutObject(t.Context(), s.bucket, "store/"+key, strings.NewReader(content), int64(len(content)), options)
	check(t, err)
}

func (s *site) remove(t *testing.T, key string) {
	t.Helper()
	check(t, s.Client.RemoveObject(t.Context(), s.bucket, "store/"+key, minio.RemoveObjectOptions{}))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got the error %v, want one with %q", what, err, text)
	}
}

var testKey, _ = blob.NewKey([32]byte{7})

func snapshot(id string, hour int) datastore.Snapshot {
	return datastore.Snapshot{Type: "vm", ID: id, Time: time.Date(2026, 1, 2, hour, 0, 0, 0, time.UTC)}
}

// disk returns an image with one chunk for each seed. Most of each is zeros, to save time.
func disk(seeds ...uint64) (image []byte) {
	for _, seed := range seeds {
		image = slices.Concat(image, datastoretest.Random(seed, 64<<10), make([]byte, index.ChunkSize-64<<10))
	}
	return image
}

func chunkKey(seed uint64) string { return backend.ChunkPath(testKey.Digest(disk(seed))) }

// backUp writes a snapshot, and calls beforeClose when all its chunks are stored.
func backUp(ctx context.Context, store *Store, n datastore.Snapshot, image []byte, beforeClose ...func()) error {
	b, err := datastore.Create(ctx, store, n, testKey)
	if err != nil {
		return err
	}
	defer b.Abort(ctx)
	i, err := b.Image(ctx, "drive-scsi0.img", int64(len(image)), nil)
	for n := 0; err == nil && n < i.Len(); n++ {
		err = i.Write(ctx, n, image[n*index.ChunkSize:(n+1)*index.ChunkSize])
	}
	if err != nil {
		return err
	}
	for _, f := range beforeClose {
		f()
	}
	if _, err := i.Close(ctx); err != nil {
		return err
	}
	if err := b.Blob(ctx, "qemu-server.conf", []byte("name: web\n")); err != nil {
		return err
	}
	return b.Finish(ctx, "")
}

func compare(ctx context.Context, store *Store, n datastore.Snapshot, want []byte) error {
	r, err := datastore.Read(ctx, store, n, testKey)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := r.Blob(ctx, "qemu-server.conf"); err != nil {
		return err
	}
	f, err := r.Open(ctx, "drive-scsi0.img")
	if err != nil {
		return err
	}
	got, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("%s: the restored disk differs", n)
	}
	return err
}

func testLayout(t *testing.T, s *site) {
	store, n := s.open(t, nil), snapshot("100", 3)
	n.Namespace = "a/b"
	check(t, backUp(t.Context(), store, n, disk(1)))
	const dir = "store/.cnt/ns/a/ns/b/vm/100/2026-01-02T03:00:00Z/"
	digest := testKey.Digest(disk(1)).String()
	want := []string{"store/.chunks/" + digest[:4] + "/" + digest, "store/.cnt/ns/a/.namespace", "store/.cnt/ns/a/ns/b/.namespace",
		dir + "drive-scsi0.img.fidx", dir + "index.json.blob", dir + "qemu-server.conf.blob", "store/.cnt/ns/a/ns/b/vm/100/owner", "store/.in-use"}
	if got := s.keys(t, ""); !slices.Equal(got, want) {
		t.Errorf("got the objects %q, want %q", got, want)
	}
	if got, err := store.Namespaces(t.Context()); err != nil || !slices.Equal(got, []string{"", "a", "a/b"}) {
		t.Errorf("got the namespaces %q, %v", got, err)
	}
	n.Time = n.Time.Add(time.Hour)
	wantError(t, "another user's backup", backUp(t.Context(), s.open(t, func(o *Options) { o.User = "ann@pve" }), n, disk(1)), "owned by root@pam")
}

func testGarbage(t *testing.T, s *site) {
	ctx, store, other := t.Context(), s.open(t, nil), snapshot("101", 1)
	other.Namespace = "tenant"
	check(t, errors.Join(backUp(ctx, store, snapshot("100", 1), disk(1, 2, 3)), backUp(ctx, store, snapshot("100", 2), disk(1, 4)), backUp(ctx, store, other, disk(3))))
	check(t, store.Forget(ctx, snapshot("100", 1)))
	s.write(t, ".chunks/README", "not a chunk")
	if !store.Collected().IsZero() {
		t.Errorf("collected at %s, want never", store.Collected())
	}
	for _, c := range []struct {
		grace time.Duration
		want  int
	}{{24 * time.Hour, 5}, {-time.Hour, 4}} {
		store.grace = c.grace
		check(t, store.Collect(ctx, t.Logf))
		if got := s.keys(t, ".chunks/"); len(got) != c.want {
			t.Errorf("with a grace of %s, %q are left; want %d objects", c.grace, got, c.want)
		}
	}
	check(t, errors.Join(compare(ctx, store, snapshot("100", 2), disk(1, 4)), compare(ctx, store, other, disk(3))))
	if _, used, _, err := store.Space(ctx); err != nil || used < 3*64<<10 || used > 4*64<<10 || store.Collected().IsZero() {
		t.Errorf("%d bytes are used, %v, collected at %s; want three chunks of 64 KiB", used, err, store.Collected())
	}
}

// testReuseDuringSweep: a running backup relies on a chunk that the collection has found unused.
func testReuseDuringSweep(t *testing.T, s *site) {
	ctx, store := t.Context(), s.open(t, nil)
	check(t, backUp(ctx, store, snapshot("100", 1), disk(1, 2)))
	check(t, store.Forget(ctx, snapshot("100", 1)))
	collected, waiting := make(chan error, 1), make(chan struct{})
	check(t, backUp(ctx, store, snapshot("101", 1), disk(1), func() {
		go func() {
			collected <- store.Collect(ctx, func(format string, _ ...any) {
				if strings.HasPrefix(format, "waiting for running backups") {
					close(waiting)
				}
			})
		}()
		select {
		case <-waiting:
			wantError(t, "a second collection", store.Collect(ctx, t.Logf), "already running")
		case err := <-collected:
			t.Fatalf("the collection ended with %v while a backup ran", err)
		}
	}))
	check(t, <-collected)
	if got, want := s.keys(t, ".chunks/"), []string{"store/" + chunkKey(1)}; !slices.Equal(got, want) {
		t.Errorf("got the chunks %q, want %q", got, want)
	}

	// The other order: a backup does not begin while chunks are deleted.
	sweep, err := store.takeLease(ctx, sweeping, "")
	check(t, err)
	soon, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := backUp(soon, store, snapshot("101", 2), disk(1)); err == nil {
		t.Error("a backup ran during a sweep")
	}
	sweep.release()
}

// A cutWriter breaks the connection in the middle of a response.
type cutWriter struct{ http.ResponseWriter }

func (w cutWriter) Write(p []byte) (int, error) {
	w.ResponseWriter.Write(p[:len(p)/2])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

// testCutConnections: two writers reuse and prune each other's chunks while garbage is collected all the time.
func testCutConnections(t *testing.T, s *site) {
	var requests atomic.Int64
	s.set(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		switch requests.Add(1) % 23 {
		case 0: // before the server has the request
			panic(http.ErrAbortHandler)
		case 7: // after it has carried it out
			pass.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case 14:
			w = cutWriter{w}
		}
		pass.ServeHTTP(w, r)
	})
	ctx, collector := t.Context(), s.open(t, nil)
	var writers, collecting sync.WaitGroup
	var done atomic.Bool
	var removed atomic.Int64
	collecting.Go(func() {
		for isLast := false; !isLast; {
			isLast = done.Load()
			err := collector.Collect(ctx, func(format string, args ...any) {
				if strings.HasPrefix(format, "Removed garbage") {
					removed.Add(int64(args[0].(int)))
				}
			})
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	const rounds = 8
	content := func(writer, round int) []byte {
		return disk(uint64(round+3*writer)%6, uint64(round+1+3*writer)%6, uint64(100+10*writer+round))
	}
	for writer := range 2 {
		store, id := s.open(t, nil), fmt.Sprint(100+writer)
		writers.Go(func() {
			for round := range rounds {
				err := errors.Join(backUp(ctx, store, snapshot(id, round), content(writer, round)), compare(ctx, store, snapshot(id, round), content(writer, round)))
				if round > 0 {
					err = errors.Join(err, compare(ctx, store, snapshot(id, round-1), content(writer, round-1)), store.Forget(ctx, snapshot(id, round-1)))
				}
				if err != nil {
					t.Errorf("writer %d, round %d: %v", writer, round, err)
					return
				}
			}
		})
	}
	writers.Wait()
	done.Store(true)
	collecting.Wait()
	for writer := range 2 {
		check(t, compare(ctx, collector, snapshot(fmt.Sprint(100+writer), rounds-1), content(writer, rounds-1)))
	}
	if got := s.keys(t, ".chunks/"); len(got) != 6 {
		t.Errorf("%d chunks are left, want the 6 of the last backups", len(got))
	}
	t.Logf("%d requests, of which 3 in 23 were cut; %d chunks removed", requests.Load(), removed.Load())
}

func testFailuresDeleteNothing(t *testing.T, s *site) {
	ctx, store := t.Context(), s.open(t, nil)
	check(t, errors.Join(backUp(ctx, store, snapshot("100", 1), disk(1)), backUp(ctx, store, snapshot("100", 2), disk(2)), store.Forget(ctx, snapshot("100", 1))))
	before := slices.Concat(s.keys(t, ".chunks/"), s.keys(t, ".cnt/"))
	when := func(matches func(*http.Request) bool) interceptor {
		return func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
			if matches(r) {
				w = cutWriter{w}
			}
			pass.ServeHTTP(w, r)
		}
	}
	listing := func(prefix string) interceptor {
		return when(func(r *http.Request) bool { return strings.HasPrefix(r.URL.Query().Get("prefix"), "store/"+prefix) })
	}
	for _, c := range []struct {
		want   string
		change func(*Options)
		fault  interceptor
	}{
		{want: "check the secret-key", change: func(o *Options) { o.SecretKey = "wrong" }},
		{want: "check the access-key", change: func(o *Options) { o.AccessKey = "wrong" }},
		{want: "create the bucket first", change: func(o *Options) { o.Bucket = "missing" }},
		{want: "read s3://failures/store/.in-use", fault: func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }},
		{want: ".cnt/: the listing is incomplete", fault: listing(".cnt")},
		{want: ".chunks/: the listing is incomplete", fault: listing(".chunks")},
		{want: "drive-scsi0.img.fidx: unexpected EOF", fault: when(func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, ".fidx") })},
	} {
		failing := s.open(t, c.change)
		failing.bucket.attempts = 2
		s.set(c.fault)
		wantError(t, "Collect", failing.Collect(ctx, t.Logf), c.want)
		if after := slices.Concat(s.keys(t, ".chunks/"), s.keys(t, ".cnt/")); !slices.Equal(after, before) {
			t.Fatalf("after %q, got the objects %q, want %q", c.want, after, before)
		}
	}
	s.set(listing(".cnt"))
	store.bucket.attempts = 2
	_, err := store.Snapshots(ctx, "", "")
	wantError(t, "Snapshots", err, "the listing is incomplete")
}

// testLongListing: a listing that breaks on its second page resumes, with and without versions.
func testLongListing(t *testing.T, s *site) {
	const count = 1020
	for n := range count {
		s.write(t, fmt.Sprintf("many/%04d", n), "")
	}
	asOf := time.Now()
	for _, change := range []func(*Options){nil, func(o *Options) { o.AsOf = asOf }} {
		var requests atomic.Int64
		s.set(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
			if requests.Add(1) == 2 {
				w = cutWriter{w}
			}
			pass.ServeHTTP(w, r)
		})
		if all, err := s.open(t, change).bucket.list(t.Context(), "many/"); err != nil || len(all) != count || requests.Load() != 3 {
			t.Errorf("got %d objects and %v in %d requests, want %d in 3", len(all), err, requests.Load(), count)
		}
	}
}

func testVerification(t *testing.T, s *site) {
	ctx, store, n := t.Context(), s.open(t, nil), snapshot("100", 1)
	check(t, backUp(ctx, store, n, disk(1, 2)))
	verify := func(want string) error {
		t.Helper()
		_, failure := store.Proof(t.Logf).Snapshot(ctx, n, "")
		all, err := store.Snapshots(ctx, "", "100")
		if check(t, err); all[0].Verified != want {
			t.Errorf("the verification state is %q, want %q", all[0].Verified, want)
		}
		return failure
	}
	store.bucket.attempts = 2
	s.set(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if strings.Contains(r.URL.Path, "/.chunks/") {
			w = cutWriter{w}
		}
		pass.ServeHTTP(w, r)
	})
	wantError(t, "a verification without a connection", verify(""), "unexpected EOF")
	s.set(nil)
	check(t, verify(datastore.Sound))
	s.write(t, chunkKey(2), "this is not the chunk")
	check(t, verify(datastore.Failed))
	check(t, backUp(ctx, store, snapshot("100", 2), disk(1, 2))) // repairs the first one too
	check(t, verify(datastore.Sound))
}

// testLostChunk: something else, such as a lifecycle rule, deletes a chunk of the last backup.
func testLostChunk(t *testing.T, s *site) {
	ctx, store := t.Context(), s.open(t, nil)
	if strings.HasPrefix(s.bucket, "locked") {
		store.lock.Days = 30
	}
	check(t, backUp(ctx, store, snapshot("100", 1), disk(1, 2)))
	s.remove(t, chunkKey(2))
	check(t, errors.Join(backUp(ctx, store, snapshot("100", 2), disk(1, 2)), compare(ctx, store, snapshot("100", 2), disk(1, 2))))
	if all, err := store.Snapshots(ctx, "", "100"); err != nil || all[0].Verified != datastore.Failed {
		t.Errorf("got %+v, %v; want the first backup marked as damaged", all, err)
	}
}

// testPullAfterLoss: a new copy is complete although the last one is not, and the next pull repairs that one.
func testPullAfterLoss(t *testing.T, s *site) {
	ctx, near := t.Context(), s.open(t, func(o *Options) { o.Datastore = "near" })
	far := s.open(t, func(o *Options) { o.Lock.Days = 30 })
	run := func(wantCopied, wantRepaired int) {
		t.Helper()
		if count, err := pull.Run(ctx, near, far, pull.Options{Say: t.Logf}); err != nil || count.Snapshots != wantCopied || count.Repaired != wantRepaired {
			t.Fatalf("got %+v, %v; want %d copied and %d repaired", count, err, wantCopied, wantRepaired)
		}
	}
	check(t, backUp(ctx, near, snapshot("100", 1), disk(1, 2)))
	run(1, 0)
	s.remove(t, chunkKey(1))
	s.remove(t, chunkKey(2))
	check(t, backUp(ctx, near, snapshot("100", 2), disk(1, 3)))
	run(1, 0)
	check(t, compare(ctx, far, snapshot("100", 2), disk(1, 3)))
	run(0, 1)
	check(t, compare(ctx, far, snapshot("100", 1), disk(1, 2)))
	_, _, err := s.Client.GetObjectRetention(ctx, s.bucket, "store/"+chunkKey(2), "")
	check(t, err)
}

func testForeignDatastore(t *testing.T, s *site) {
	ctx, store, n := t.Context(), s.open(t, nil), snapshot("100", 1)
	check(t, backUp(ctx, store, n, disk(1)))
	s.write(t, ".in-use", `{"hostname":"pbs1"}`)
	for what, err := range map[string]error{"Collect": store.Collect(ctx, t.Logf), "Forget": store.Forget(ctx, n), "Begin": backUp(ctx, store, snapshot("100", 2), disk(1))} {
		wantError(t, what, err, `the backup server "pbs1" manages it`)
	}
	s.set(func(w http.ResponseWriter, r *http.Request, pass http.Handler) { // as for a read-only key
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		pass.ServeHTTP(w, r)
	})
	check(t, compare(ctx, store, n, disk(1)))
}

func testLockedBackupsSurvive(t *testing.T, s *site) {
	ctx := t.Context()
	check(t, backUp(ctx, s.open(t, nil), snapshot("100", 1), disk(1, 2))) // the locked backups share its chunks
	store := s.open(t, func(o *Options) { o.Lock.Days = 1 })
	check(t, errors.Join(backUp(ctx, store, snapshot("100", 2), disk(1, 3)), backUp(ctx, store, snapshot("101", 2), disk(2)), store.SetNotes(ctx, snapshot("101", 2), "later")))
	asOf := time.Now()
	s.write(t, "in-between", "") // so that the next version has a later time
	s.write(t, chunkKey(3), "overwritten")
	if kept := s.DeleteEverything(t, s.bucket); kept != 9 || len(s.keys(t, "")) > 0 {
		t.Errorf("the server kept %d versions and shows %q, want 3 chunks and 6 files, all hidden", kept, s.keys(t, ""))
	}
	s.write(t, chunkKey(1), "overwritten")
	past := s.open(t, func(o *Options) { o.AsOf = asOf })
	if all, err := past.Snapshots(ctx, "", ""); err != nil || len(all) != 2 {
		t.Errorf("got %v, %v; want the two locked backups", all, err)
	}
	check(t, errors.Join(compare(ctx, past, snapshot("100", 2), disk(1, 3)), compare(ctx, past, snapshot("101", 2), disk(2))))
	if sound, err := past.Proof(t.Logf).Snapshot(ctx, snapshot("100", 2), ""); !sound || err != nil {
		t.Errorf("verification: %t, %v", sound, err)
	}
	wantError(t, "Collect", past.Collect(ctx, t.Logf), "as-of")
}

func testReusedChunksAreLocked(t *testing.T, s *site) {
	var requests atomic.Int64
	s.set(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if r.URL.Query().Has("retention") {
			requests.Add(1)
		}
		pass.ServeHTTP(w, r)
	})
	for hour, c := range []struct {
		lock, want ObjectLock
		isFree     bool
	}{
		{ObjectLock{8, true}, ObjectLock{8, true}, true},
		{ObjectLock{8, true}, ObjectLock{8, true}, true},
		{ObjectLock{20, false}, ObjectLock{20, false}, false},
		{ObjectLock{40, true}, ObjectLock{40, false}, false},
		{ObjectLock{4, false}, ObjectLock{40, false}, false},
	} {
		requests.Store(0)
		check(t, backUp(t.Context(), s.open(t, func(o *Options) { o.Lock = c.lock }), snapshot("100", hour), disk(1)))
		mode, until, err := s.Client.GetObjectRetention(t.Context(), s.bucket, "store/"+chunkKey(1), "")
		check(t, err)
		if want := c.want.retentionAt(time.Now()); *mode != want.Mode || !until.Equal(want.Until) || c.isFree != (requests.Load() == 0) {
			t.Errorf("backup %d: the chunk is locked as %s until %s after %d requests, want %v", hour, *mode, until, requests.Load(), want)
		}
	}
	store := s.open(t, func(o *Options) { o.Lock.Days = 80 })
	wantError(t, "a backup that loses a chunk meanwhile", backUp(t.Context(), store, snapshot("100", 10), disk(1), func() { s.remove(t, chunkKey(1)) }), "the previous backup is damaged")
	check(t, errors.Join(backUp(t.Context(), store, snapshot("100", 11), disk(1)), compare(t.Context(), store, snapshot("100", 11), disk(1))))
}

func testLockNeedsSupport(t *testing.T, s *site) {
	wantError(t, "Begin", backUp(t.Context(), s.open(t, func(o *Options) { o.Lock.Days = 1 }), snapshot("100", 1), disk(1)), "does not have Object Lock enabled")
}
