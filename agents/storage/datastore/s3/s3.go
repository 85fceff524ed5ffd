// Package s3 keeps a datastore in an S3 bucket, with the object names of Proxmox Backup Server:
//
//	STORE/.chunks/ab12/ab12…                               each chunk once
//	STORE/.cnt/[ns/NAME/]vm/100/owner                      who may add to the group
//	STORE/.cnt/[ns/NAME/]vm/100/2026-01-02T03:04:05Z/…     a snapshot; index.json.blob is written last
//	STORE/.in-use                                          who manages the datastore
//	STORE/.leases/…                                        who is working with it now
//
// Any number of nodes and clusters may use a datastore at the same time. They coordinate only through
// the bucket; see agents/backup/DESIGN.md. Requests are signed with the keys in Options and no others.
package s3

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/cfs/layout/pvefs"
)

// Options say where a datastore is. The first five are required.
type Options struct {
	Endpoint             string // https://HOST[:PORT], or with http
	Bucket, Datastore    string
	AccessKey, SecretKey string

	Region      string
	PathStyle   *bool      // whether the bucket is named in the path or in the host name; nil chooses by the endpoint
	Fingerprint string     // of the server's certificate, if no trusted CA has signed it
	Tree        pvefs.Tree // the cluster file system, whose datacenter.cfg may name a proxy
	User        string     // who owns new groups

	Lock ObjectLock
	AsOf time.Time // if set, the datastore is read-only and shows the object versions of that time
}

// A Store is a datastore in a bucket.
type Store struct {
	bucket bucket
	user   string
	lock   ObjectLock
	grace  time.Duration // the age below which an unused chunk is kept
}

var _ interface {
	datastore.Store
	datastore.Repairer
	datastore.NamespaceLister
} = (*Store)(nil)

// workers is how many small requests are sent at a time.
const workers = 16

// New returns a datastore without contacting its server.
func New(o Options) (*Store, error) {
	at, err := url.Parse(o.Endpoint)
	if err != nil || at.Host == "" || at.Scheme != "https" && at.Scheme != "http" {
		return nil, fmt.Errorf("endpoint: %q is not a URL such as https://s3.example.org", o.Endpoint)
	}
	if o.AccessKey == "" || o.SecretKey == "" { // the library would send anonymous requests
		return nil, errors.New("both access-key and secret-key are required")
	}
	if err := s3utils.CheckValidBucketName(o.Bucket); err != nil {
		return nil, fmt.Errorf("bucket: %w", err)
	}
	if !datastore.ValidID(o.Datastore) {
		return nil, fmt.Errorf("datastore: %q is not a valid name", o.Datastore)
	}
	lookup := minio.BucketLookupAuto
	if o.PathStyle != nil {
		lookup = map[bool]minio.BucketLookupType{true: minio.BucketLookupPath, false: minio.BucketLookupDNS}[*o.PathStyle]
	}
	client, err := minio.NewCore(at.Host, &minio.Options{
		Creds: credentials.NewStaticV4(o.AccessKey, o.SecretKey, ""), Secure: at.Scheme == "https", Transport: newTransport(o),
		Region: cmp.Or(o.Region, s3utils.GetRegionFromURL(*at), "us-east-1"), BucketLookup: lookup, MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	b := bucket{client: client, name: o.Bucket, prefix: o.Datastore + "/", asOf: o.AsOf, attempts: defaultAttempts}
	return &Store{bucket: b, user: o.User, lock: o.Lock, grace: 24 * time.Hour}, nil
}

// Timeouts of a connection.
const (
	idleTimeout  = 10 * time.Second // between requests; this is what closes the connections of a Store
	stallTimeout = time.Minute      // without any progress in a request
)

func newTransport(o Options) *http.Transport {
	t := proxy.Transport(o.Tree)
	t.DisableKeepAlives, t.MaxIdleConnsPerHost, t.IdleConnTimeout = false, workers, idleTimeout
	t.DisableCompression, t.TLSClientConfig = true, endpoint.Trust(o.Fingerprint)
	t.ResponseHeaderTimeout = 0 // stallTimeout covers it
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return stallGuard{conn}, nil
	}
	return t
}

// A stallGuard is a connection that fails when nothing is read or written for stallTimeout.
type stallGuard struct{ net.Conn }

func (c stallGuard) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // it fails only on a closed connection
	return c.Conn.Read(p)
}

func (c stallGuard) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(p)
}

// Space returns the size of the chunks at the last garbage collection. A bucket has no total size.
// It takes one request and gives up quickly, so it also serves to check the settings.
func (s *Store) Space(ctx context.Context) (total, used, available int64, err error) {
	quick := s.bucket
	quick.attempts = 2
	text, err := quick.get(ctx, backend.StatusFile)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, 0, nil
	}
	var last backend.Garbage
	_ = json.Unmarshal(text, &last) // a damaged status must not prevent restores
	return 0, last.Bytes, 0, err
}

// maxNamed is how many other prefixes of a bucket are looked at.
const maxNamed = 20

// ExplainEmpty names the other datastores of the bucket if this one has no objects.
func (s *Store) ExplainEmpty(ctx context.Context) string {
	b := s.bucket
	hasObjects := func(prefix string) bool {
		for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, MaxKeys: 1}) {
			return o.Err == nil
		}
		return false
	}
	if hasObjects(b.prefix + contentDir) {
		return ""
	}
	var others []string
	seen := 0
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{}) {
		if seen++; o.Err != nil || seen > maxNamed { // the key may be limited to its own prefix
			break
		}
		if name, isPrefix := strings.CutSuffix(o.Key, "/"); isPrefix && datastore.ValidID(name) && hasObjects(o.Key+contentDir) {
			others = append(others, name)
		}
	}
	if others == nil {
		return ""
	}
	return fmt.Sprintf("the datastore '%s' is empty, but the bucket also has '%s'; to use another one, add the storage with --datastore NAME", strings.TrimSuffix(b.prefix, "/"), strings.Join(others, "', '"))
}

// inUseFile names the server that manages the datastore. Proxmox Backup Server does not take over a
// datastore that has one.
const inUseFile = ".in-use"

// ownMark is what this product writes there, whichever node it runs on.
var ownMark = inUse{Hostname: "etcpve"}

type inUse struct {
	Hostname string `json:"hostname"`
}

// checkManager refuses a datastore that a Proxmox Backup Server manages: neither would see the
// other's running backups in a garbage collection. The error is fs.ErrNotExist if nobody does.
func (s *Store) checkManager(ctx context.Context) error {
	if !s.bucket.asOf.IsZero() {
		return errAsOf
	}
	text, err := s.bucket.get(ctx, inUseFile)
	if err != nil {
		return err
	}
	var found inUse
	if json.Unmarshal(text, &found) != nil || found != ownMark {
		return fmt.Errorf("%w, because the backup server %q manages it; if that server is gone, delete the object %s%s", errReadOnly, found.Hostname, s.bucket.prefix, inUseFile)
	}
	return nil
}

// claim comes before every change. It marks a datastore that nobody manages as this product's.
func (s *Store) claim(ctx context.Context) error {
	if err := s.checkManager(ctx); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := json.Marshal(ownMark)
	if err != nil {
		return err
	}
	return s.bucket.put(ctx, inUseFile, text, retention{})
}
