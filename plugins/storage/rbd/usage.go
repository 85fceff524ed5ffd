package rbd

import (
	"context"
	"fmt"
	"sync"

	"etcpve/agents/ceph/client"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// usage is the output of "ceph df detail".
type usage struct {
	Pools []struct {
		Name  string
		Stats statistics
	}
}

// statistics are those of a pool, in bytes.
type statistics struct {
	Stored     int64
	Available  int64 `json:"max_avail"`
	Quota      int64 `json:"quota_bytes"`
	Compressed int64 `json:"compress_under_bytes"`
}

func (s statistics) status() storage.Status {
	available := s.Available
	if s.Quota > 0 {
		available = min(available, max(s.Quota-s.Stored, 0))
	}
	return storage.Status{Total: s.Stored + available, Used: s.Stored, Available: available}
}

// Status asks how full the pool is, which its quota may decide.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	s, err := p.statistics(ctx, c)
	return s.status(), err
}

func (p Plugin) statistics(ctx context.Context, c *storage.Config) (s statistics, err error) {
	var said usage
	if ceph := p.access(c).connection(); ceph != nil {
		said, err = client.Query[usage](ctx, ceph, "df", client.Args{"detail": "detail"})
	} else {
		said, err = ask[usage](ctx, p, c, "ceph", "df", "detail")
	}
	if err != nil {
		return s, err
	}
	name, _ := pool(c)
	if data := c.Value("data-pool"); data != "" {
		name = data
	}
	for _, pool := range said.Pools {
		if pool.Name == name {
			return pool.Stats, nil
		}
	}
	return s, fmt.Errorf("no such pool '%s'", name)
}

// connections maps an access to its *client.Client. An unused client closes its connection by itself.
var connections sync.Map

// connection returns a lasting connection for a storage of the nodes' own Ceph cluster, and nil for
// other storages. Usage is polled every few seconds, and each start of the command "ceph" costs
// almost half a second of CPU time.
func (a access) connection() *client.Client {
	if _, installed := host.Own("pverados"); !installed || a.monitors != "" || a.conf == "" || a.keyring == "" {
		return nil
	}
	known, _ := connections.LoadOrStore(a, &client.Client{Conf: a.conf, Keyring: a.keyring, Name: "client." + a.user})
	return known.(*client.Client)
}
