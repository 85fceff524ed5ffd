// Package s3test starts a real S3 server for a test, on the loopback interface.
package s3test

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"etcpve/agents/kit/wait"
)

// The keys that the server accepts.
const (
	AccessKey = "test-access-key"
	SecretKey = "test-secret-key"
)

// A Server is a running S3 server.
type Server struct {
	URL    *url.URL
	Client *minio.Client
}

// Start runs Ceph's RADOS gateway until the test ends, or the MinIO that the variable MINIO names.
func Start(t testing.TB) *Server {
	t.Helper()
	p, address := processes{t, t.TempDir()}, freeAddress(t)
	if program := os.Getenv("MINIO"); program != "" {
		p.startMinIO(program, address)
	} else {
		p.startGateway(address)
	}
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1"})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		if _, err = client.ListBuckets(ctx); err == nil {
			return &Server{URL: &url.URL{Scheme: "http", Host: address}, Client: client}
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			t.Fatalf("the S3 server does not answer: %v\n%s", err, p.output())
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// MakeBucket creates a bucket, with or without Object Lock.
func (s *Server) MakeBucket(t testing.TB, name string, objectLock bool) {
	t.Helper()
	must(t, s.Client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{ObjectLocking: objectLock}))
}

// Proxy passes requests on to the server, with their signatures intact.
func (s *Server) Proxy() http.Handler {
	return &httputil.ReverseProxy{ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = s.URL.Scheme, s.URL.Host
	}}
}

// DeleteEverything deletes each object of a bucket, and each older version that the server lets it.
// It returns how many versions the server kept.
func (s *Server) DeleteEverything(t testing.TB, bucket string) (kept int) {
	t.Helper()
	var all []minio.ObjectInfo
	for o := range s.Client.ListObjectsIter(t.Context(), bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		must(t, o.Err)
		all = append(all, o)
	}
	for _, o := range all {
		if s.Client.RemoveObject(t.Context(), bucket, o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID, GovernanceBypass: true}) != nil {
			kept++
			must(t, s.Client.RemoveObject(t.Context(), bucket, o.Key, minio.RemoveObjectOptions{}))
		}
	}
	return kept
}
