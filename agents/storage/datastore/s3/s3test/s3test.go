// Package s3test starts a real S3 server for a test: MinIO, on the loopback interface.
package s3test

import (
	"cmp"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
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

// A Server is a running MinIO.
type Server struct {
	URL    *url.URL
	Client *minio.Client
}

// Start runs the program that the variable MINIO names, or "minio" on PATH, until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	program, err := exec.LookPath(cmp.Or(os.Getenv("MINIO"), "minio"))
	if err != nil {
		t.Fatalf("this test needs MinIO, such as conda-forge's package minio-server, on PATH or in the variable MINIO: %v", err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	address, dir := free.Addr().String(), t.TempDir()
	must(t, free.Close())
	output, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer output.Close()
	cmd := exec.Command(program, "server", "--quiet", "--address", address, filepath.Join(dir, "data"))
	cmd.Env = []string{"HOME=" + dir, "MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on"}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = output, output, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // Pdeathsig comes when this thread ends
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // it reports the signal
	}()
	must(t, <-started)
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
	})
	s := &Server{URL: &url.URL{Scheme: "http", Host: address}}
	s.Client, err = minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1"})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		if _, err = s.Client.ListBuckets(ctx); err == nil {
			return s
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			said, _ := os.ReadFile(output.Name())
			t.Fatalf("MinIO does not answer: %v\n%s", err, said)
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
