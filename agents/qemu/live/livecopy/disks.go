package livecopy

import (
	"context"
	"encoding/json"
	"fmt"

	"etcpve/agents/kit/confine"
	"etcpve/agents/qemu/live/storagedaemon"
	"etcpve/agents/qemu/live/thincopy"
	"etcpve/agents/qemu/machine/cmdline"
)

// daemon is the server of disks.
func (e End) daemon() *storagedaemon.Daemon {
	return &storagedaemon.Daemon{Control: cmdline.RunFile(e.RunDir, e.VMID, "disks"), Exports: e.Socket(Disks)}
}

// serveDisks lets the old QEMU fill disks which the new one has open and does not use
// yet. The server is a process of its own: that of QEMU 7.2 takes its QEMU along when
// a client hangs up whose disk has an I/O thread.
func (e End) serveDisks(ctx context.Context, config cmdline.Config, drives map[string]int64) error {
	args := []string{"--nbd-server", "addr.type=unix,addr.path=" + storagedaemon.Escape(e.Socket(Disks))}
	var files confine.Files
	for key, bytes := range drives {
		disk, err := e.disk(ctx, config, key, bytes, &files)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		args = append(args, disk...)
	}
	daemon := e.daemon()
	defer daemon.Disconnect() // another process may be the one to end it
	return daemon.Start(ctx, files, args...)
}

// disk is how the server opens and offers one; its files are added.
func (e End) disk(ctx context.Context, config cmdline.Config, key string, bytes int64, files *confine.Files) ([]string, error) {
	o, err := config.Options(key, "file")
	if err != nil {
		return nil, err
	}
	if err := e.Catalog.ActivateVolumes(ctx, "", o["file"]); err != nil {
		return nil, err
	}
	b, err := e.Catalog.Blockdev(o["file"], "")
	if err != nil {
		return nil, err
	}
	*files = *files.With(b.Files())
	// The filter ends with ctx, as the server does. The old QEMU learns of its errors when it writes or flushes.
	filter, err := thincopy.ServeIfNeeded(ctx, e.Catalog, o["file"], thincopy.Zeros, cmdline.RunFile(e.RunDir, e.VMID, "thin"))
	if err != nil {
		return nil, err
	}
	if filter != nil {
		b.Node, files.Connect = filter.Node(), append(files.Connect, filter.Socket)
	}
	opened, err := storagedaemon.Volume(Export(key), b, false)
	if err != nil {
		return nil, err
	}
	node := Export(key)
	if bytes > 0 { // the storage may have rounded the size up, and a mirror refuses a larger target
		node = "exact-" + key
		opened = append(opened, "--blockdev", fmt.Sprintf("driver=raw,node-name=%s,file=%s,size=%d,discard=unmap", node, Export(key), bytes))
	}
	offered, err := json.Marshal(map[string]any{"type": "nbd", "id": Export(key), "node-name": node, "name": Export(key), "writable": true})
	return append(opened, "--export", string(offered)), err
}

// CloseDisks ends the server of disks, if there is one, when it has written all.
func (e End) CloseDisks(ctx context.Context) error { return e.daemon().End(ctx) }
