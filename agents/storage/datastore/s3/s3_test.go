package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore"
	"etcpve/cfs/layout/pvefs"
)

func TestOnlyTheConfiguredKeysAreUsed(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "from-environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "from-environment")
	var requests []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r.URL.Path+" "+r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusForbidden)
	}))
	o := Options{Endpoint: server.URL, Bucket: "bucket", Datastore: "store", AccessKey: "configured", Tree: pvefs.At(t.TempDir())}
	_, err := New(o)
	wantError(t, "New without a secret key", err, "secret-key")
	o.SecretKey = "secret"
	store, err := New(o)
	check(t, err)
	_, _, _, err = store.Space(t.Context())
	wantError(t, "Space", err, "check the permissions of the access-key")
	server.Close()
	if len(requests) != 1 || !strings.HasPrefix(requests[0], "/bucket/store/.gc-status AWS4-HMAC-SHA256 Credential=configured/") {
		t.Errorf("got the requests %q, want one with the configured key", requests)
	}
}

func TestTheServersCertificateIsChecked(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler()) // an empty bucket
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	space := func(fingerprint string) error {
		store, err := New(Options{Endpoint: server.URL, Bucket: "bucket", Datastore: "store", AccessKey: "a", SecretKey: "b", Tree: pvefs.At(t.TempDir()), Fingerprint: fingerprint})
		check(t, err)
		_, _, _, err = store.Space(t.Context())
		return err
	}
	wantError(t, "no fingerprint", space(""), "unknown authority")
	wantError(t, "another fingerprint", space(endpoint.Fingerprint(nil)), "fingerprint does not match")
	check(t, space(endpoint.Fingerprint(server.Certificate().Raw)))
}

func TestLocksLastAtLeastTheirDays(t *testing.T) {
	const day = 24 * time.Hour
	for days, wantDates := range map[int]int{1: 28, 7: 28, 30: 4} {
		dates := map[time.Time]bool{}
		for n := range 28 {
			now := time.Date(2026, 1, 3+n, 2, 30, 0, 0, time.UTC)
			until := ObjectLock{Days: days}.retentionAt(now).Until
			dates[until] = true
			if extra := until.Sub(now) - time.Duration(days)*day; extra < 0 || extra > time.Duration(max(days/4, 1))*day {
				t.Errorf("%d days from %s end at %s", days, now, until)
			}
		}
		if len(dates) != wantDates {
			t.Errorf("%d days: four weeks of daily backups have %d dates, want %d", days, len(dates), wantDates)
		}
	}
}

// A memoryServer has empty objects, which is enough for leases. Each client can be cut off.
type memoryServer struct {
	mu      sync.Mutex
	objects map[string]time.Time
}

type memoryClient struct {
	*memoryServer
	isCutOff bool
}

func (c *memoryClient) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, key := httptest.NewRecorder(), strings.TrimPrefix(r.URL.Path, "/bucket/")
	switch {
	case c.isCutOff:
		return nil, errors.New("no route to host")
	case r.Method == http.MethodPut:
		c.objects[key] = time.Now()
	case r.Method == http.MethodDelete:
		delete(c.objects, key)
		w.WriteHeader(http.StatusNoContent)
	default:
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(c.objects)) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><LastModified>%s</LastModified></Contents>", key, c.objects[key].UTC().Format(time.RFC3339))
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}
	return w.Result(), nil
}

func (s *memoryServer) connect(t *testing.T) (*Store, *memoryClient) {
	c := &memoryClient{memoryServer: s}
	client, err := minio.NewCore("127.0.0.1", &minio.Options{Creds: credentials.NewStaticV4("a", "b", ""), Transport: c, Region: "r", MaxRetries: 1})
	check(t, err)
	return &Store{bucket: bucket{client: client, name: "bucket", prefix: "store/", attempts: defaultAttempts}}, c
}

func TestAHolderStopsBeforeItsLeaseIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &memoryServer{objects: map[string]time.Time{}}
		writer, connection := server.connect(t)
		collector, _ := server.connect(t)
		held, err := writer.takeLease(t.Context(), writing, "vm/100")
		check(t, err)
		defer held.release()
		sweep := func() error {
			l, err := collector.takeLeaseUnless(t.Context(), sweeping, "", leaseDir+writing+"/")
			if err == nil {
				l.release()
			}
			return err
		}
		time.Sleep(time.Hour)
		if err := sweep(); !errors.Is(err, datastore.ErrBusy) {
			t.Fatalf("a sweep beside a renewed lease: got %v, want ErrBusy", err)
		}
		server.mu.Lock()
		connection.isCutOff = true
		server.mu.Unlock()
		err = held.guard(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) })
		if !errors.Is(err, errLeaseLost) {
			t.Errorf("the holder's work ended with %v, want errLeaseLost", err)
		}
		time.Sleep(time.Minute)
		if err := sweep(); !errors.Is(err, datastore.ErrBusy) {
			t.Errorf("a sweep a minute after the holder gave up: got %v, want ErrBusy", err)
		}
		time.Sleep(2 * time.Minute)
		check(t, sweep())
	})
}

func TestACancelledListingIsAnError(t *testing.T) {
	store, _ := (&memoryServer{}).connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := store.bucket.list(ctx, contentDir); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}
