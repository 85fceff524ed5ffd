// Package iscsi implements the storage type "iscsi", whose volumes are the LUNs of a target that the
// kernel logs in to.
//
// A volume name has the channel, target and LUN numbers and then the device name below
// /dev/disk/by-id, which alone identifies it: 0.0.1.scsi-360000000000000000e00000000010001. With
// managed-multipath it is that of the map, dm-uuid-mpath-WWID, which never leads to a single path.
// Nothing is changed on the target.
package iscsi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/lun"
	"etcpve/agents/storage"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/target"
)

// Plugin is the type.
type Plugin struct {
	target.LUNs
	run  storage.Runner
	root string      // of the machine; "" for /
	tree *pvefs.Tree // see In
}

// New returns the type. Devices are looked for below root, "" for /.
func New(run storage.Runner, root string) Plugin {
	return Plugin{LUNs: target.LUNs{Type: "iscsi", Form: name}, run: run, root: root}
}

var _ interface {
	storage.Plugin
	storage.Sizer
	storage.VolumeActivator
	storage.Featured
	storage.DamageFinder
	storage.Reconnector
	storage.Preparer
} = Plugin{}

var name = lazyregexp.New(`^\d+\.\d+\.\d+\.([^\s/]+)$`)

// Path returns the device of a LUN.
func (p Plugin) Path(_ *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if err := p.NoSnapshot(snapshot); err != nil {
		return "", err
	}
	return "/dev/disk/by-id/" + v.File, nil
}

func (p Plugin) iscsiadm(ctx context.Context, argv ...string) (string, error) {
	out, err := p.run.Run(ctx, host.Command{Argv: append([]string{"iscsiadm"}, argv...)})
	return string(out), err
}

// noObjects is what iscsiadm ends with if there are no sessions or records.
const noObjects = 21

// isEmpty reports whether iscsiadm has failed only because it has nothing to list.
func isEmpty(err error) bool {
	exit, hasFailed := errors.AsType[*host.ExitError](err)
	return hasFailed && exit.Code == noObjects
}

// A session is a login at one portal.
type session struct{ number, portal string }

// sessions returns the sessions with the target of a storage.
func (p Plugin) sessions(ctx context.Context, c *storage.Config) (all []session, err error) {
	out, err := p.iscsiadm(ctx, "--mode", "session", "--print", "0")
	if isEmpty(err) {
		return nil, nil
	}
	// tcp: [1] 192.0.2.1:3260,1 iqn.2003-01.org.example:t1 (non-flash)
	for line := range strings.Lines(out) {
		if words := strings.Fields(line); len(words) > 3 && words[3] == c.Value("target") {
			portal, _, _ := strings.Cut(words[2], ",")
			all = append(all, session{strings.Trim(words[1], "[]"), portal})
		}
	}
	return all, err
}

// discover returns the portals through which the target can be reached, and makes iscsiadm remember
// them. While the storage's own portal is down, it returns those that are remembered.
func (p Plugin) discover(ctx context.Context, c *storage.Config) (portals []string, err error) {
	if offline := target.Online(ctx, target.Portal(c)); offline != nil {
		if portals, err = p.knownPortals(ctx, c); len(portals) == 0 {
			return nil, errors.Join(offline, err)
		}
		return portals, err
	}
	// Without "update", a portal's record keeps what the administrator has set, such as CHAP.
	out, err := p.iscsiadm(ctx, "--mode", "discovery", "--type", "sendtargets", "--op", "new", "--op", "delete", "--portal", target.Portal(c))
	if portals = portalsIn(out, c); err == nil && len(portals) == 0 {
		err = fmt.Errorf("portal '%s' has no target '%s'", c.Value("portal"), c.Value("target"))
	}
	return portals, err
}

// createRecords discovers the portals of the target, and keeps iscsid from logging in to them.
// A node that boots must not wait for the target: this agent logs in.
func (p Plugin) createRecords(ctx context.Context, c *storage.Config) (portals []string, err error) {
	if portals, err = p.discover(ctx, c); err != nil {
		return nil, err
	}
	_, err = p.iscsiadm(ctx, "--mode", "node", "--targetname", c.Value("target"), "--op", "update", "--name", "node.startup", "--value", "manual")
	return portals, err
}

// Activate logs in to the target, or looks for new LUNs of it. One portal is enough.
func (p Plugin) Activate(ctx context.Context, c *storage.Config) error {
	sessions, err := p.sessions(ctx, c)
	if err != nil {
		return err
	}
	if len(sessions) > 0 {
		return p.rescan(ctx, c, sessions)
	}
	portals, err := p.createRecords(ctx, c)
	if err != nil {
		return err
	}
	if hasSession, err := p.login(ctx, c, portals); !hasSession {
		return err
	}
	return nil
}

// rescan leaves out the sessions that are down, on which it would wait for up to two minutes.
func (p Plugin) rescan(ctx context.Context, c *storage.Config, sessions []session) error {
	working := slices.DeleteFunc(sessions, p.hasFailed)
	if len(working) == 0 {
		return errNoSession(c)
	}
	for _, s := range working {
		if _, err := p.iscsiadm(ctx, "--mode", "session", "--sid", s.number, "--rescan"); err != nil {
			return err
		}
	}
	return nil
}

func errNoSession(c *storage.Config) error {
	return fmt.Errorf("no session with target '%s': %w", c.Value("target"), storage.ErrOffline)
}

// Status says whether a session works. A target has no size.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	sessions, err := p.sessions(ctx, c)
	if err == nil && len(slices.DeleteFunc(sessions, p.hasFailed)) == 0 {
		err = errNoSession(c)
	}
	return storage.Status{}, err
}

// List returns the LUNs of the target as the kernel shows them.
func (p Plugin) List(ctx context.Context, c *storage.Config, q storage.Query) (all []storage.Info, err error) {
	if q.Content != storage.Images || q.VMID != 0 {
		return nil, nil // a LUN is nobody's
	}
	sessions, err := p.sessions(ctx, c)
	if err != nil {
		return nil, err
	}
	p.awaitUdev(ctx, sessions)
	links, err := p.links()
	if err != nil {
		return nil, err
	}
	wwids := p.managedWWIDs(c)
	for _, s := range sessions {
		for _, disk := range p.disks(s) {
			address := strings.Split(filepath.Base(filepath.Dir(filepath.Dir(disk))), ":")
			link := links[p.joined(disk)]
			if wwid := wwids[filepath.Base(disk)]; wwid != "" {
				link = mapPrefix + wwid
			}
			if len(address) != 4 || link == "" {
				continue // nothing would name it the same tomorrow
			}
			all = append(all, storage.Info{Name: strings.Join(append(address[1:], link), "."), Content: q.Content,
				Format: "raw", Size: p.sectors(disk)})
		}
	}
	slices.SortFunc(all, func(a, b storage.Info) int { return strings.Compare(a.Name, b.Name) })
	// Two sessions with one target show each LUN twice.
	return slices.CompactFunc(all, func(a, b storage.Info) bool { return a.Name == b.Name }), nil
}

// awaitUdev lets udev name the disks of a new login. Without a name, a LUN is not listed.
func (p Plugin) awaitUdev(ctx context.Context, sessions []session) {
	links, _ := p.links() // the caller gets the same error
	isUnnamed := func(disk string) bool { return links[p.joined(disk)] == "" }
	if slices.ContainsFunc(sessions, func(s session) bool { return slices.ContainsFunc(p.disks(s), isUnnamed) }) {
		_, _ = p.run.Run(ctx, host.Command{Argv: []string{"udevadm", "settle", "--timeout=15"}}) // other devices may keep udev busy
	}
}

// mapPrefix begins the name of a multipath map in /dev/disk/by-id.
const mapPrefix = "dm-uuid-mpath-"

// luns returns the LUNs of a storage's target.
func (p Plugin) luns(c *storage.Config) []lun.LUN {
	all, _ := lun.Machine{Root: p.root}.LUNs() // an error is only about the state of paths
	return slices.DeleteFunc(all, func(l lun.LUN) bool { return !l.HasTarget(c.Value("target")) })
}

// managedWWIDs returns the WWID of each disk of a storage with managed-multipath.
func (p Plugin) managedWWIDs(c *storage.Config) map[string]string {
	if !c.Bool("managed-multipath") {
		return nil
	}
	wwids := map[string]string{}
	for _, l := range p.luns(c) {
		for _, path := range l.Paths {
			wwids[path.Device] = l.WWID
		}
	}
	return wwids
}

// disks returns the directories in /sys of the LUNs that a session has.
func (p Plugin) disks(s session) []string {
	dirs, _ := filepath.Glob(filepath.Join(p.root, "/sys/class/iscsi_session/session"+s.number, "device/target*/*/block/*")) // the pattern is valid
	return dirs
}

// joined returns the name of a disk, or of the device that multipath has made of it and its like.
func (p Plugin) joined(disk string) string {
	holders, _ := os.ReadDir(filepath.Join(disk, "holders")) // none then
	for _, h := range holders {
		uuid, _ := os.ReadFile(filepath.Join(p.root, "/sys/block", h.Name(), "dm/uuid"))
		if strings.HasPrefix(string(uuid), "mpath-") {
			return h.Name()
		}
	}
	return filepath.Base(disk)
}

// links returns the lasting names of disks: that of the SCSI identifier where
// there is one.
func (p Plugin) links() (map[string]string, error) {
	dir := filepath.Join(p.root, "/dev/disk/by-id")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	names := map[string]string{}
	for _, e := range entries {
		to, err := os.Readlink(filepath.Join(dir, e.Name()))
		if err != nil {
			continue
		}
		disk := filepath.Base(to)
		if names[disk] == "" || strings.HasPrefix(e.Name(), "scsi-") && !strings.HasPrefix(names[disk], "scsi-") {
			names[disk] = e.Name()
		}
	}
	return names, err
}

// sectors reads the size of a disk, which the kernel gives in sectors of 512
// bytes whatever the disk has.
func (p Plugin) sectors(disk string) int64 {
	text, err := os.ReadFile(filepath.Join(disk, "size"))
	if err != nil {
		return 0
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0
	}
	return n * 512
}

// Size returns the size of a LUN in bytes.
func (p Plugin) Size(ctx context.Context, c *storage.Config, v storage.Volume) (int64, error) {
	all, err := p.List(ctx, c, storage.Query{Content: storage.Images})
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(all, func(i storage.Info) bool { return i.Name == v.Name }); i >= 0 {
		return all[i].Size, nil
	}
	if l, isOurs := p.lunOf(c, v); isOurs { // it was named before managed-multipath was changed
		return l.Size, nil
	}
	return 0, fmt.Errorf("no such LUN '%s'", v.Name)
}

// deviceOf returns the kernel's name of the device to which a volume's name leads.
func (p Plugin) deviceOf(v storage.Volume) (string, error) {
	device, err := filepath.EvalSymlinks(filepath.Join("/", p.root, "dev/disk/by-id", v.File))
	return filepath.Base(device), err
}

// lunOf returns the LUN of the target to which a volume's name leads.
func (p Plugin) lunOf(c *storage.Config, v storage.Volume) (lun.LUN, bool) {
	device, err := p.deviceOf(v)
	for _, l := range p.luns(c) {
		if err == nil && slices.Contains(lun.Machine{Root: p.root}.Devices(l), device) {
			return l, true
		}
	}
	return lun.LUN{}, false
}

// ActivateVolume waits for the device. It refuses one of a local disk or of another target, to which the storage gives no right.
func (p Plugin) ActivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	if err := p.NoSnapshot(snapshot); err != nil {
		return err
	}
	err := target.AwaitDevice(ctx, func() error {
		_, err := p.deviceOf(v)
		return err
	})
	if err != nil && strings.HasPrefix(v.File, mapPrefix) {
		return fmt.Errorf("LUN '%s' has no multipath map on this node; see 'pvesm san status'", v.Name)
	}
	if err != nil {
		return err
	}
	if _, isOurs := p.lunOf(c, v); !isOurs {
		return fmt.Errorf("'%s' is no LUN of target '%s'", v.Name, c.Value("target"))
	}
	return nil
}

// DeactivateVolume leaves a LUN: it comes and goes with the login.
func (Plugin) DeactivateVolume(context.Context, *storage.Config, storage.Volume, string) error {
	return nil
}
