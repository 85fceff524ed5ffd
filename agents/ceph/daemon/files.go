package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/layout/statefile"
)

// User is the Unix user and group of Ceph's daemons.
const User = "ceph"

// Own gives a file, or a directory with all in it, to Ceph's user.
func (m *Machine) Own(path string) error {
	if m.Root != "" {
		return nil
	}
	uid, gid, err := host.LookUpUser(User)
	if err != nil {
		return err
	}
	return filepath.WalkDir(path, func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(name, uid, gid)
	})
}

// MakeDir creates a directory and its missing parents for Ceph's user.
func (m *Machine) MakeDir(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := m.MakeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return m.Own(path)
}

// Save writes a file that only Ceph's user may read, and creates its directory.
func (m *Machine) Save(path, content string) error {
	if err := m.MakeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := statefile.Write(path, []byte(content), 0o600); err != nil {
		return err
	}
	return m.Own(path)
}

// A Setup is what the files of a node have to say about the cluster.
type Setup struct {
	MonHost      string
	CrashKeyring string // its content; "" if there is none
	HasDaemons   bool
}

// AdminLink becomes a link to the administrator's keyring, unless the node has its own copy there.
const AdminLink = "/etc/ceph/ceph.client.admin.keyring"

const (
	confLink     = "/etc/ceph/ceph.conf"
	managerConf  = "/etc/ceph/mgr/ceph.conf" // Ceph takes the name of the cluster from that of the file
	crashConf    = "/etc/ceph/crash.conf"
	crashKeyring = "/etc/ceph/ceph.client.crash.keyring"
	unitDir      = "/etc/systemd/system/"
	generated    = "# Written by pveagent; see etcpve-ceph(7).\n"
)

// managerPatch takes the place of bcrypt, which the manager imports just before it defines the base
// class of its modules. Without NOTIFY_TYPES there, each start leaves a crash report for most modules.
const managerPatch = `import ceph_module

class BaseMgrModule(ceph_module.BaseMgrModule):
    NOTIFY_TYPES = []

ceph_module.BaseMgrModule = BaseMgrModule
`

// managerConfContent returns the content of the manager's copy of ceph.conf. After a failover or a change of
// its modules, a manager executes itself again as Ceph's user, who may not read the cluster file system.
func (m *Machine) managerConfContent() (string, error) {
	content, err := os.ReadFile(m.Conf)
	return generated + string(content), err
}

// saveManagerConf writes that copy. It stays root's file, because a manager first reads it as root.
func (m *Machine) saveManagerConf() error {
	content, err := m.managerConfContent()
	if err != nil {
		return err
	}
	if err := host.MakeShared(filepath.Dir(m.Root + managerConf)); err != nil {
		return err
	}
	if err := statefile.Write(m.Root+managerConf, []byte(content), 0o640); err != nil || m.Root != "" {
		return err
	}
	_, gid, err := host.LookUpUser(User)
	if err != nil {
		return err
	}
	return os.Chown(managerConf, 0, gid)
}

// files returns the content of each file that the daemons need besides their own directories.
func (m *Machine) files(ctx context.Context, s Setup) map[string]string {
	files := map[string]string{}
	if !s.HasDaemons {
		return files
	}
	if content, err := m.managerConfContent(); err == nil { // else the last copy stays
		files[m.Root+managerConf] = content
	}
	managerSettings := "[Service]\nEnvironment=CEPH_CONF=" + managerConf + "\n"
	if m.NeedsManagerWorkaround(ctx) {
		files[m.Lib(managerPython, "bcrypt.py")] = generated + managerPatch
		managerSettings += "Environment=PYTHONPATH=" + m.Lib(managerPython) + "\n"
	}
	if !m.Systemd {
		return files
	}
	dropIn := func(unit, text string) { files[m.Root+unitDir+unit+".service.d/etcpve.conf"] = generated + text }
	// The daemons read ceph.conf from the cluster file system. At shutdown they stop after the
	// agents, which stop the guests and set noout.
	const after = "[Unit]\nAfter=pve-cluster.service\n"
	const between = after + "Before=pveagent.service\n"
	dropIn("ceph-volume@", after)
	dropIn("ceph-mon@", between)
	dropIn("ceph-mds@", between)
	dropIn("ceph-osd@", between)
	dropIn("ceph-mgr@", between+managerSettings)
	if s.CrashKeyring != "" { // ceph-crash gives up root before it reads its configuration
		files[m.Root+crashKeyring] = s.CrashKeyring
		files[m.Root+crashConf] = generated + "[global]\n\tmon_host = " + s.MonHost + "\n\tkeyring = " + crashKeyring + "\n"
		dropIn("ceph-crash", "[Service]\nEnvironment=CEPH_CONF="+crashConf+"\n")
	}
	return files
}

// OutdatedFiles returns the files that SetUp would write.
func (m *Machine) OutdatedFiles(ctx context.Context, s Setup) (paths []string) {
	if _, err := os.Stat(filepath.Dir(m.Root + confLink)); err != nil {
		return nil // Ceph is not installed
	}
	if target, _ := os.Readlink(m.Root + confLink); target != m.Conf {
		paths = append(paths, m.Root+confLink)
	}
	if _, err := os.Lstat(m.Root + AdminLink); errors.Is(err, fs.ErrNotExist) {
		paths = append(paths, m.Root+AdminLink)
	}
	files := m.files(ctx, s)
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if content, _ := os.ReadFile(path); string(content) != files[path] {
			paths = append(paths, path)
		}
	}
	return paths
}

// SetUp links /etc/ceph/ceph.conf to the cluster's file, and writes the other files that the daemons need.
func (m *Machine) SetUp(ctx context.Context, s Setup) error {
	files, outdated := m.files(ctx, s), m.OutdatedFiles(ctx, s)
	for _, path := range outdated {
		var err error
		switch {
		case path == m.Root+confLink:
			err = m.link(path)
		case path == m.Root+AdminLink:
			err = os.Symlink(filepath.Join(filepath.Dir(m.Conf), cephconf.AdminKeyring), path)
		case path == m.Root+managerConf:
			err = m.saveManagerConf()
		case strings.HasPrefix(path, m.Root+unitDir):
			if err = host.MakeShared(filepath.Dir(path)); err == nil {
				err = statefile.Write(path, []byte(files[path]), 0o644)
			}
		default:
			err = m.Save(path, files[path])
		}
		if err != nil {
			return err
		}
	}
	if !m.Systemd || len(files) == 0 || slices.Equal(outdated, []string{m.Root + managerConf}) {
		return nil
	}
	if err := m.systemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	// The collector of crash reports is optional. Debian leaves its directory to root, so it would post each report again and again.
	_ = m.Own(m.Lib("crash", "posted"))
	_ = m.systemctl(ctx, "try-restart", "ceph-crash.service")
	return nil
}

func (m *Machine) link(path string) error {
	if _, err := os.Stat(path); err == nil {
		return fmt.Errorf("%s must be a link to %s; move the existing file away", path, m.Conf)
	}
	if err := os.RemoveAll(path); err != nil { // a link that leads nowhere
		return err
	}
	return os.Symlink(m.Conf, path)
}
