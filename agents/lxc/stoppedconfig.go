package lxc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/layout/statefile"
)

// stoppedConfig is liblxc's file of a container that does not run. Only the agent can mount the
// root, so the file names one that does not exist, which lxc-start prints in its error.
const stoppedConfig = "lxc.rootfs.path = dir:/lxc-start cannot start this container: run 'pct start %d --debug'\n"

func (a *Agent) configFile(vmid uint32) string {
	return filepath.Join(a.Path, fmt.Sprint(vmid), "config")
}

func (a *Agent) writeStoppedConfig(vmid uint32) error {
	if err := os.MkdirAll(filepath.Dir(a.configFile(vmid)), 0o755); err != nil {
		return err
	}
	return statefile.WriteUnsynced(a.configFile(vmid), fmt.Appendf(nil, stoppedConfig, vmid), 0o600)
}

// appendedConfig returns the lines that a pre-start hookscript has added since writeStoppedConfig.
func (a *Agent) appendedConfig(vmid uint32) (string, error) {
	text, err := os.ReadFile(a.configFile(vmid))
	return strings.Replace(string(text), fmt.Sprintf(stoppedConfig, vmid), "", 1), err
}
