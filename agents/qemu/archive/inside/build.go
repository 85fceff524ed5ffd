package inside

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"etcpve/agents/kit/host"
)

// installedBuilder returns the path of make-initrd below the prefix of the running program.
func installedBuilder() string {
	self, _ := os.Executable() // without it, the script is not found, and the error says so
	return filepath.Join(filepath.Dir(self), "../share/etcpve/guest/make-initrd")
}

// bootFiles returns the guest's kernel and initrd, and builds them from the node's own packages if they
// are missing. The build outlasts the request, so that a client that has given up finds it done.
func (g *Guest) bootFiles() (kernel, initrd string, err error) {
	kernel, initrd = filepath.Join(g.dir, "kernel"), filepath.Join(g.dir, "files.img")
	_, noKernel := os.Stat(kernel)
	_, noInitrd := os.Stat(initrd)
	if errors.Join(noKernel, noInitrd) == nil {
		return kernel, initrd, nil
	}
	if _, err := (host.System{}).Run(g.open, host.Command{Argv: []string{g.builder, g.dir}}); err != nil {
		return "", "", fmt.Errorf("build the helper VM for file restore: %w", err)
	}
	return kernel, initrd, nil
}
