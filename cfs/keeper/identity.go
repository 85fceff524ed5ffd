package keeper

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/layout"
)

// authorityFiles are the cluster CA.
var authorityFiles = []string{"pve-root-ca.pem", "priv/pve-root-ca.key"}

// keyFiles sign tickets and forms, and encrypt the secrets of tasks and the gossip.
var keyFiles = []string{"authkey.pub", "priv/authkey.key", "pve-www.key", secret.KeyFile, layout.GossipKey}

// nodeFiles identify a node to clients and to the other nodes.
var nodeFiles = []string{"pve-ssl.pem", "pve-ssl.key", "ssh_known_hosts"}

// isIdentity reports whether the cluster or a member cannot work without a file. Without the list of
// inherited defaults, which a copy from before the upgrade lacks, logins and packets would stop.
func (k *Keeper) isIdentity(path string) bool {
	if rest, ok := strings.CutPrefix(path, "nodes/"); ok {
		node, name, _ := strings.Cut(rest, "/")
		return slices.Contains(nodeFiles, name) && k.IsMember(node)
	}
	return slices.Contains(authorityFiles, path) || slices.Contains(keyFiles, path) || path == inherited.File
}

// prepareIdentity keeps a copy of a key or certificate that is removed, until there is a new one.
func (k *Keeper) prepareIdentity(s save) (finish func() error, err error) {
	if s.after != "" {
		return func() error { return k.put(kept.Removed.Path(s.path), "") }, nil
	}
	if s.before == "" {
		return nothing, nil
	}
	return nothing, k.put(kept.Removed.Path(s.path), s.before)
}

// The time that an operator has to replace a removed key, as with "pvecm updatecerts".
const (
	keyDelay       = 3 * time.Second
	ticketKeyDelay = 20 * time.Second // the access agent makes a new one sooner
	authorityDelay = 5 * time.Minute
)

// restoreDelay returns how long a file may be missing. Removing both files of the CA, or the private
// key for tickets, is how an operator asks for a new one, unless other keys went with them.
func (k *Keeper) restoreDelay(path string) time.Duration {
	isRemoved := func(path string) bool { return k.read(kept.Removed.Path(path)) != "" }
	wholeAuthority := isRemoved(authorityFiles[0]) && isRemoved(authorityFiles[1])
	if wholeAuthority && slices.Contains(authorityFiles, path) && !slices.ContainsFunc(keyFiles, isRemoved) {
		return authorityDelay
	}
	if strings.Contains(path, "authkey") && isRemoved("priv/authkey.key") && !isRemoved("pve-www.key") {
		return ticketKeyDelay
	}
	return keyDelay
}

// restoreIdentity brings a removed file back, unless there is a new one or its node has left.
func (k *Keeper) restoreIdentity(path, content string) error {
	paths := []string{path}
	if slices.Contains(keyFiles, path) { // or the CA would seem to have been removed alone
		paths = append(slices.Clone(authorityFiles), path)
	}
	for _, one := range paths {
		last := content
		if one != path {
			last = k.read(kept.Removed.Path(one))
		}
		if last != "" && k.isIdentity(one) && k.read(one) == "" {
			if err := k.edit(one, func(now string) (string, error) { return cmp.Or(now, last), nil }); err != nil {
				return err
			}
			if err := k.restoreDirectories(one); err != nil {
				return err
			}
			k.Report("restored " + one + ", which was removed and which the cluster needs")
		}
		if err := k.put(kept.Removed.Path(one), ""); err != nil {
			return err
		}
	}
	return nil
}

// restoreDirectories makes the directories again that the node of a restored file needs.
func (k *Keeper) restoreDirectories(path string) error {
	rest, ok := strings.CutPrefix(path, "nodes/")
	if !ok {
		return nil
	}
	node, _, _ := strings.Cut(rest, "/")
	for _, dir := range layout.Skeleton(node) {
		if err := k.makeDirectory(dir); err != nil {
			return err
		}
	}
	return nil
}
