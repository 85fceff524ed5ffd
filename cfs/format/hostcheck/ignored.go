package hostcheck

import (
	"io/fs"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// bootPartitions keeps its effect on a node that still has bootTool.
const bootPartitions, bootTool = "etc/kernel/proxmox-boot-uuids", "usr/sbin/proxmox-boot-tool"

// ignoredFiles are those outside /etc/pve that Proxmox VE obeys and etcpve does not. etcpve-switch(7) lists them.
var ignoredFiles = []struct{ pattern, advice string }{
	{"etc/default/pve-ha-manager", "load the module of WATCHDOG_MODULE at boot yourself; see etcpve-ha(7)"},
	{"etc/default/pvedaemon", "one process serves all requests concurrently"},
	{"etc/default/spiceproxy", "one process serves all SPICE clients concurrently"},
	{bootPartitions, "keep the package proxmox-kernel-helper, whose proxmox-boot-tool copies new kernels to these boot partitions"},
	{"etc/systemd/system/pvedaemon.service.d/*.conf", "the API runs in pveagent.service"},
	{"etc/systemd/system/pveproxy.service.d/*.conf", "port 8006 belongs to pveagent-proxy.service"},
	{"etc/systemd/system/spiceproxy.service.d/*.conf", "port 3128 belongs to pveagent-proxy.service"},
	{"usr/share/perl5/PVE/Storage/Custom/*.pm", "storage plugins in Perl are not supported"},
}

// findIgnored returns a warning for each file of Proxmox VE below a node's root directory that has
// more than comments, and no effect.
func findIgnored(root fs.FS) (warnings []text.Error) {
	isSetting := func(l text.Line) bool {
		line := strings.TrimSpace(l.Text)
		return line != "" && line[0] != '#'
	}
	for _, file := range ignoredFiles {
		if _, err := fs.Stat(root, bootTool); err == nil && file.pattern == bootPartitions {
			continue
		}
		paths, _ := fs.Glob(root, file.pattern) // the patterns are valid
		for _, path := range paths {
			if content, err := fs.ReadFile(root, path); err != nil || slices.ContainsFunc(text.Lines(string(content)), isSetting) {
				warnings = append(warnings, text.Error{File: "/" + path, Message: "etcpve does not read this file: " + file.advice})
			}
		}
	}
	return warnings
}
