// Package s3 implements the storage type "s3": a datastore in an S3 bucket. It supplies the settings
// and the secret key; backup and restore use the Store.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/s3"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/depot"
)

// Plugin is the type.
type Plugin struct{ depot.Depot }

var _ interface {
	storage.Plugin
	storage.Completer
} = Plugin{}

// New returns the type. Secret keys and encryption keys are below the tree.
func New(tree pvefs.Tree) Plugin {
	return Plugin{depot.Depot{Tree: tree, Open: func(c *storage.Config, user string) (datastore.Store, error) {
		o, err := options(tree, c, user)
		if err != nil {
			return nil, err
		}
		return s3.New(o)
	}}}
}

func datastoreName(c *storage.Config) string { return cmp.Or(c.Value("datastore"), c.ID) }

// options reads the settings of a storage and its secret key.
func options(tree pvefs.Tree, c *storage.Config, user string) (s3.Options, error) {
	o := s3.Options{
		Endpoint: c.Value("endpoint"), Bucket: c.Value("bucket"), Datastore: datastoreName(c), Region: c.Value("region"),
		AccessKey: c.Value("access-key"), Fingerprint: c.Value("fingerprint"), Tree: tree, User: user,
	}
	file := filepath.Join("priv/storage", c.ID+".pw")
	secret, err := tree.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return o, fmt.Errorf("storage '%s' has no secret key: write it to %s, or run 'pvesm set %[1]s --secret-key'", c.ID, file)
	}
	if err != nil {
		return o, fmt.Errorf("storage '%s': secret-key: %w", c.ID, err)
	}
	o.SecretKey = strings.TrimSpace(strings.TrimPrefix(string(secret), "\ufeff"))
	if c.Value("path-style") != "" {
		o.PathStyle = new(c.Bool("path-style"))
	}
	if text := c.Value("object-lock"); text != "" {
		lock, err := definitions.Storage.Base["object-lock"].Format.Keys.Parse(text)
		if err != nil {
			return o, fmt.Errorf("storage '%s': object-lock: %w", c.ID, err)
		}
		o.Lock.Days, _ = strconv.Atoi(lock["days"]) // Parse has checked it
		o.Lock.Governance = lock["mode"] == "governance"
	}
	if text := c.Value("as-of"); text != "" {
		if o.AsOf, err = time.Parse(time.RFC3339, text); err != nil {
			return o, fmt.Errorf("storage '%s': as-of: %w", c.ID, err)
		}
	}
	return o, nil
}

// Complete records the default name of the datastore, which must outlast another ID of the storage.
func (Plugin) Complete(_ context.Context, c *storage.Config) map[string]string {
	return map[string]string{"datastore": datastoreName(c)}
}

// Path returns the prefix of a backup's objects.
func (Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if snapshot != "" {
		return "", fmt.Errorf("snapshots of backups are %w", storage.ErrUnsupported)
	}
	namespace, err := backend.NamespacePath(c.Value("namespace"))
	return "s3://" + path.Join(c.Value("bucket"), datastoreName(c), ".cnt", namespace, v.File), err
}

// Activate checks that the bucket answers and accepts the keys.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	_, err := p.Status(ctx, c)
	return err
}

// Deactivate has nothing to undo.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// statusLifetime is how long a successful status is reused. Nodes ask every few seconds, and
// providers charge for each request.
const statusLifetime = 30 * time.Second

// recentStatus has the last successful status of each storage in this process, by tree and ID.
var recentStatus sync.Map

type statusEntry struct {
	settings string
	status   storage.Status
	at       time.Time
}

// Status returns the size that the last garbage collection found.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	o, err := options(p.Tree, c, user.Root)
	if err != nil {
		return storage.Status{}, err
	}
	key, settings := [2]string{p.Tree.Dir(), c.ID}, fmt.Sprint(c.Values, o.SecretKey)
	found, _ := recentStatus.Load(key)
	last, _ := found.(statusEntry)
	if last.settings == settings && time.Since(last.at) < statusLifetime {
		return last.status, nil
	}
	store, err := s3.New(o)
	if err != nil {
		return storage.Status{}, err
	}
	_, used, _, err := store.Space(ctx)
	if err != nil {
		return storage.Status{}, err
	}
	// A bucket cannot lose Object Lock, so it is checked once. A key for restores may lack the permission.
	if last.settings != settings && o.AsOf.IsZero() {
		if err := store.CheckObjectLock(ctx); errors.Is(err, s3.ErrNoObjectLock) {
			return storage.Status{}, err
		}
	}
	recentStatus.Store(key, statusEntry{settings, storage.Status{Used: used}, time.Now()})
	return storage.Status{Used: used}, nil
}
