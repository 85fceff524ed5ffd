package disks

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
)

// removeSizeLimit lets a raw disk grow that was moved to a larger volume while its VM ran. QEMU
// shows only the disk's old size of that volume, and refuses to resize such a node.
func (j Disks) removeSizeLimit(ctx context.Context, m *monitor.Monitor, key, volume string, b storage.Blockdev) error {
	format, err := j.Format(ctx, m, cmdline.NodeName(key), volume)
	if err != nil {
		return nil // a node that was not put there by a move has no limit
	}
	var nodes []struct {
		Name   string `json:"node-name"`
		Driver string `json:"drv"`
		File   string `json:"file"`
	}
	if err := m.Run(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &nodes); err != nil {
		return err
	}
	for _, n := range nodes {
		var options struct {
			Size any
			File map[string]any
		}
		text, _ := strings.CutPrefix(n.File, "json:")
		if n.Name != format || n.Driver != "raw" || json.Unmarshal([]byte(text), &options) != nil || options.Size == nil {
			continue
		}
		for _, below := range nodes {
			if below.Driver == options.File["driver"] && leadsTo(below.File, b) {
				return m.Run(ctx, "blockdev-reopen", map[string]any{"options": []any{map[string]any{
					"driver": "raw", "node-name": format, "file": below.Name,
					"cache": map[string]any{"direct": true, "no-flush": false}, "discard": "unmap", "detect-zeroes": "unmap",
				}}}, nil)
			}
		}
		return fmt.Errorf("the running VM does not have '%s' open", volume)
	}
	return nil
}
