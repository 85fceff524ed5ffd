// Package mount implements the storage types that mount a file system and then behave like
// plugins/storage/dir: "nfs", "cifs", "cephfs" and "glusterfs".
//
// The server is probed with a timeout before its file system is touched, so nothing hangs on a dead
// one. Passwords never appear on a command line.
package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/mounttable"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/dir"
)

// Plugin is one of the types.
type Plugin struct {
	dir.Plugin
	kind  string     // for mount -t
	tree  pvefs.Tree // with the secrets of storages below it
	mount func(p Plugin, c *storage.Config) (source string, options []string)
	probe func(ctx context.Context, p Plugin, c *storage.Config) error // fails if the server does not answer; nil for none

	mountinfo string // default mounttable.Own
	locks     string // directory; default /run/etcpve
}

// patience is how long a server may take to answer a probe.
const patience = 5 * time.Second

// Activate mounts a storage and creates the directories of its content types.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	_, err := p.Status(ctx, c)
	switch {
	case p.kind == cephKind && needsMount(err):
		err = p.replaceCephMount(ctx, c)
	case errors.Is(err, errNotMounted):
		err = p.mountStorage(ctx, c)
	}
	if err != nil {
		return err
	}
	return p.Plugin.Activate(ctx, c)
}

// Reasons why a storage has no status.
var (
	errNotMounted = errors.New("is not mounted")
	errDeadMount  = errors.New("is mounted but unusable")
)

// mountStorage probes the server and mounts its file system.
func (p Plugin) mountStorage(ctx context.Context, c *storage.Config) error {
	if p.probe != nil {
		if err := p.probe(ctx, p, c); err != nil {
			return err
		}
	}
	if err := storage.Directory(c.Path()); err != nil {
		return err
	}
	if c.Bool("fuse") { // a key of CephFS alone
		return p.mountCephFUSE(ctx, c)
	}
	source, options := p.mount(p, c)
	argv := []string{"mount", "-t", p.kind, source, c.Path()}
	if options = append(options, list(c.Value("options"))...); len(options) > 0 {
		argv = append(argv, "-o", strings.Join(options, ","))
	}
	_, err := p.Run.Run(ctx, host.Command{Argv: argv})
	return err
}

func list(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

// ask runs a probe; whatever is wrong, the server does not answer as it should.
func (p Plugin) ask(ctx context.Context, argv []string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := p.Run.Run(ctx, host.Command{Argv: argv}); err != nil {
		return fmt.Errorf("%w: %w", storage.ErrOffline, err)
	}
	return nil
}

// dialAny connects to the first server that answers, and hangs up.
func dialAny(ctx context.Context, addresses []string) error {
	var failures error
	for _, address := range addresses {
		conn, err := (&net.Dialer{Timeout: patience}).DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		failures = errors.Join(failures, err)
	}
	return fmt.Errorf("%w: %w", storage.ErrOffline, failures)
}

// Deactivate unmounts a storage.
func (p Plugin) Deactivate(ctx context.Context, c *storage.Config) error {
	mounted, err := p.mounted(c)
	if err != nil || !mounted {
		return err
	}
	_, err = p.Run.Run(ctx, host.Command{Argv: []string{"umount", c.Path()}})
	return err
}

// Status asks the file system through a command: the system call would wait
// for a server that does not answer.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (s storage.Status, err error) {
	mounted, err := p.mounted(c)
	if err == nil && !mounted {
		err = fmt.Errorf("'%s' %w: %w", c.Path(), errNotMounted, storage.ErrOffline)
	}
	if err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	out, err := p.Run.Run(ctx, host.Command{Argv: []string{"stat", "-f", "-c", "%S %b %f %a", c.Path()}})
	if err == nil && p.kind == cephKind { // the monitors still tell an evicted client the usage
		_, err = p.Run.Run(ctx, host.Command{Argv: []string{"stat", "--cached=never", "-c", "%Y", c.Path()}})
	}
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code > 0 {
		err = fmt.Errorf("'%s' %w: %w", c.Path(), errDeadMount, err)
	}
	if err != nil {
		return s, fmt.Errorf("%w: %w", storage.ErrOffline, err)
	}
	var block, total, free, available int64
	if _, err := fmt.Sscan(string(out), &block, &total, &free, &available); err != nil {
		return s, fmt.Errorf("stat: %q: %w", out, err)
	}
	return storage.Status{Total: total * block, Used: (total - free) * block, Available: available * block}, nil
}

// mounted reports whether something is mounted on a storage's path, without
// touching it.
func (p Plugin) mounted(c *storage.Config) (bool, error) {
	table, err := mounttable.Read(cmp.Or(p.mountinfo, mounttable.Own))
	return table.IsMountPoint(c.Path()), err
}

// bracketed is a server as it stands before a colon: IPv6 addresses need
// brackets there.
func bracketed(server string) string {
	if strings.Contains(server, ":") && !strings.HasPrefix(server, "[") {
		return "[" + server + "]"
	}
	return server
}

const nfsPort = "2049"

// NFS mounts exports of NFS servers.
func NFS(run storage.Runner) Plugin {
	return Plugin{
		Plugin: dir.Plugin{Run: run}, kind: "nfs",
		mount: func(_ Plugin, c *storage.Config) (string, []string) {
			return bracketed(c.Value("server")) + ":" + c.Value("export"), nil
		},
		// Version 4 needs no other service, so none is asked: many servers have neither rpcbind nor a list of exports.
		probe: func(ctx context.Context, _ Plugin, c *storage.Config) error {
			return dialAny(ctx, serverAddresses(c, nfsPort))
		},
	}
}

// mountOption returns the value that a storage's mount options give a key, or "".
func mountOption(c *storage.Config, key string) (value string) {
	for option := range strings.SplitSeq(c.Value("options"), ",") {
		if v, ok := strings.CutPrefix(strings.TrimSpace(option), key+"="); ok {
			value = v
		}
	}
	return value
}

// serverAddresses returns the server with the port of the mount options, or else with each of the usual ports.
func serverAddresses(c *storage.Config, ports ...string) (addresses []string) {
	if port := mountOption(c, "port"); port != "" && port != "0" {
		ports = []string{port}
	}
	for _, port := range ports {
		addresses = append(addresses, net.JoinHostPort(strings.Trim(c.Value("server"), "[]"), port))
	}
	return addresses
}

// CIFS mounts shares of Windows and Samba servers.
func CIFS(run storage.Runner, tree pvefs.Tree) Plugin {
	return Plugin{
		Plugin: dir.Plugin{Run: run}, kind: "cifs", tree: tree,
		mount: func(p Plugin, c *storage.Config) (string, []string) {
			options := append([]string{"soft"}, p.cifsUser(c)...)
			if v := c.Value("domain"); v != "" {
				options = append(options, "domain="+v)
			}
			if v := c.Value("smbversion"); v != "" && v != "default" {
				options = append(options, "vers="+v)
			}
			return "//" + c.Value("server") + "/" + c.Value("share") + c.Value("subdir"), options
		},
		probe: func(ctx context.Context, p Plugin, c *storage.Config) error {
			if usesKerberos(c) { // cifs.upcall finds tickets and keytabs that smbclient does not
				return dialAny(ctx, serverAddresses(c, "445", "139"))
			}
			argv := []string{"smbclient", "//" + c.Value("server") + "/" + c.Value("share"), "-d", "0"}
			if v := c.Value("domain"); v != "" {
				argv = append(argv, "-W", v)
			}
			if secret, ok := p.secret("storage/" + c.ID + ".pw"); ok {
				argv = append(argv, "-U", c.Value("username"), "-A", secret)
			} else {
				argv = append(argv, "-U", "Guest", "-N")
			}
			return p.ask(ctx, append(argv, "-c", "echo 1 0"))
		},
	}
}

func (p Plugin) cifsUser(c *storage.Config) []string {
	if secret, ok := p.secret("storage/" + c.ID + ".pw"); ok {
		return []string{"username=" + c.Value("username"), "credentials=" + secret}
	}
	if !usesKerberos(c) {
		return []string{"guest", "username=guest"}
	}
	if name := c.Value("username"); name != "" { // it selects the principal in the keytab
		return []string{"username=" + name}
	}
	return nil
}

func usesKerberos(c *storage.Config) bool { return strings.HasPrefix(mountOption(c, "sec"), "krb5") }

// secret returns the path of a file below priv, if it is there.
func (p Plugin) secret(name string) (string, bool) {
	path := filepath.Join("priv", name)
	_, err := p.tree.Stat(path)
	return p.tree.Path(path), !errors.Is(err, fs.ErrNotExist)
}

// glusterPort is where glusterd hands out the description of a volume.
const glusterPort = "24007"

// GlusterFS mounts volumes of Gluster servers.
func GlusterFS(run storage.Runner) Plugin {
	return Plugin{
		Plugin: dir.Plugin{Run: run}, kind: "glusterfs",
		mount: func(_ Plugin, c *storage.Config) (string, []string) {
			var options []string
			if v := c.Value("server2"); v != "" {
				options = append(options, "backup-volfile-servers="+v)
			}
			if v := c.Value("transport"); v != "" {
				options = append(options, "transport="+v)
			}
			return bracketed(c.Value("server")) + ":" + c.Value("volume"), options
		},
		probe: func(ctx context.Context, _ Plugin, c *storage.Config) error {
			var addresses []string
			for _, server := range append(list(c.Value("server")), list(c.Value("server2"))...) {
				addresses = append(addresses, net.JoinHostPort(strings.Trim(server, "[]"), glusterPort))
			}
			return dialAny(ctx, addresses)
		},
	}
}
