package job

import (
	"context"
	"strconv"
	"strings"

	"etcpve/agents/storage"
	"etcpve/cfs/format/datacenter"
)

// Limit is the bandwidth limit in KiB/s of a clone, move or restore between
// volumes or storages, 0 for none: what was asked for, else the lowest of the
// storages, else that of the cluster. Tasks of guests are the administrator's, who may
// lift a limit.
func (j Job) Limit(ctx context.Context, operation string, volumes ...string) int64 {
	q := storage.BandwidthQuery{Operation: operation, Can: func(string, string) bool { return true }, Datacenter: j.clusterLimit(ctx), Of: j.storageLimit}
	for _, volume := range volumes {
		id, _, _ := strings.Cut(volume, ":")
		q.Storages = append(q.Storages, id)
	}
	if asked, err := strconv.ParseFloat(j.Text("bwlimit"), 64); err == nil {
		q.Override = &asked
	}
	limit := q.Limit()
	if limit == nil {
		return 0
	}
	return int64(*limit)
}

func (j Job) storageLimit(id string) string {
	s, _, err := j.Catalog.Find(id)
	if err != nil {
		return "" // as for a path, which is on no storage
	}
	return s.Value("bwlimit")
}

func (j Job) clusterLimit(ctx context.Context) string {
	return j.Datacenter(ctx).Get("bwlimit")
}

// Datacenter returns what is set for the whole cluster.
func (j Job) Datacenter(ctx context.Context) datacenter.Config {
	content, err := j.Read(ctx, datacenter.File)
	if err != nil {
		return datacenter.Parse("") // the defaults hold
	}
	return datacenter.Parse(string(content))
}
