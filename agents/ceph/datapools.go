package ceph

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
)

// askRBD decodes the answer of rbd about the images of a storage.
func (a *Agent) askRBD(ctx context.Context, s plan.Storage, into any, words ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	argv := append([]string{"rbd", "--conf", a.Machine.Conf, "--keyring", a.Tree.Path(cephconf.AdminKeyring), "--format", "json"}, words...)
	if argv = append(argv, "--pool", s.Pool); s.Namespace != "" {
		argv = append(argv, "--namespace", s.Namespace)
	}
	output, err := a.Machine.Exec(ctx, argv...)
	if ctx.Err() != nil {
		return state.Waitf("pool %s does not answer", s.Pool)
	} else if err != nil {
		return err
	}
	return client.Unmarshal(output, into)
}

// dataPoolsInUse returns an image for each data pool that the images of a storage have.
// An image keeps the one with which it was created, whatever storage.cfg says now.
func (a *Agent) dataPoolsInUse(ctx context.Context, s plan.Storage) (map[string]string, error) {
	if s.Type != "rbd" {
		return nil, nil
	}
	var names []string
	if err := a.askRBD(ctx, s, &names, "ls"); err != nil {
		return nil, err
	}
	images := map[string]string{}
	for _, name := range names {
		var info struct {
			DataPool string `json:"data_pool"`
		}
		// An image that cannot be opened must not block the others.
		if err := a.askRBD(ctx, s, &info, "info", "--image", name); state.IsTemporary(err) {
			return nil, err
		} else if info.DataPool != "" && !strings.HasPrefix(info.DataPool, "(missing") {
			images[info.DataPool] = name
		}
	}
	return images, nil
}

// requireNoImageData refuses a pool that is the data pool of an image, which may not have written anything yet.
func (a *Agent) requireNoImageData(ctx context.Context, c *state.Cluster, pool string) error {
	storages, err := storagecfg.Read(view.Of(a.Tree))
	if err != nil {
		return err
	}
	for _, s := range storages {
		if _, exists := c.OSDMap.Pool(s.Pool); !exists || !s.IsLocal() || s.Pool == pool {
			continue
		}
		images, err := a.dataPoolsInUse(ctx, s)
		if err != nil {
			return err
		}
		if image, isUsed := images[pool]; isUsed {
			return fmt.Errorf("the image %s of storage %s keeps its data in the pool", image, s.ID)
		}
	}
	return nil
}
