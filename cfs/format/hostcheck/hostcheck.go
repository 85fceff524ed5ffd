// Package hostcheck compares a node's files outside /etc/pve with what the cluster needs, for
// 'pvecm check' and the list of problems.
package hostcheck

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/pveproxy"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
)

// Check reads the files below the root directory of a node. It returns the settings that keep
// clients or other members from its API, and those that have no effect.
func Check(root string, tree *view.View, node string) (blocking, ineffective []text.Error, _ error) {
	proxy := pveproxy.Read(filepath.Join(root, pveproxy.File))
	members, e1 := memberAddresses(tree)
	plugins, e2 := tree.Text(ACMEPlugins)
	ineffective = slices.Concat(proxy.Warnings, findIgnored(os.DirFS(root)), MissingDNSProviders(root, plugins))
	return proxy.Obstacles(node, members), ineffective, errors.Join(e1, e2)
}

// memberAddresses returns the addresses of the nodes' links. A mounted tree has the first one resolved.
func memberAddresses(tree *view.View) (map[string][]string, error) {
	running, err := tree.Members()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := map[string][]string{}
	for name, n := range running.Nodes {
		if n.IP != "" {
			all[name] = []string{n.IP}
		}
	}
	content, err := tree.Text(corosync.File)
	if err != nil || content == "" {
		return all, err
	}
	file, err := corosync.Parse(content)
	if err != nil {
		return all, err
	}
	cluster, err := corosync.Define(file)
	for _, n := range cluster.Nodes {
		if !n.Witness {
			all[n.Name] = append(all[n.Name], cluster.Addresses(n)...)
		}
	}
	return all, err
}
