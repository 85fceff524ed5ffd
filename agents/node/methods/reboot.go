package methods

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// needsReboot reports whether a package has asked for a reboot, or a kernel was installed since
// the node booted. Root is the root of the node's file system.
func needsReboot(root string, booted time.Time) bool {
	if _, err := os.Stat(filepath.Join(root, "run/reboot-required")); err == nil {
		return true
	}
	kernels, _ := filepath.Glob(filepath.Join(root, "boot/vmlinuz-*")) // the pattern is valid
	for _, kernel := range kernels {
		// dpkg sets the modification time to that of the build, so only ctime tells of the installation.
		var stat unix.Stat_t
		if unix.Stat(kernel, &stat) == nil && time.Unix(stat.Ctim.Unix()).After(booted) {
			return true
		}
	}
	return false
}
