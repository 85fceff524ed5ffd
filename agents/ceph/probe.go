package ceph

import (
	"bytes"
	"context"
	"errors"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/format/cephconf"
)

// tryNewClient returns why a new client cannot connect with ceph.conf, or "".
// The agent's own connection is older than the last edit, and so proves nothing.
func (a *Agent) tryNewClient(ctx context.Context, storages []storagecfg.Storage) string {
	conf, err := a.Tree.ReadFile(cephconf.Path)
	if err != nil {
		return err.Error()
	}
	fresh := client.New(a.Tree)
	defer fresh.Close()
	fresh.Name = "client.admin"
	if a.Tree.Dir() == usualTree { // as QEMU does, which finds the key of its storage through ceph.conf
		fresh.Keyring = ""
		for _, s := range storages {
			if s.IsLocal() && s.Type == "rbd" && s.User == storagecfg.OwnUser(s.ID) && !s.Disabled {
				fresh.Name = storageEntity(s.ID)
			}
		}
	}
	attempt := append(conf, fresh.Name...)
	if tried := a.workingConf.Load(); tried != nil && bytes.Equal(*tried, attempt) {
		return ""
	}
	if _, err := fresh.Run(ctx, client.Command{Prefix: "fsid"}); errors.Is(err, client.ErrKeyRefused) {
		return "the monitors refuse " + fresh.Name
	} else if err != nil {
		return err.Error()
	}
	a.workingConf.Store(&attempt)
	return ""
}
