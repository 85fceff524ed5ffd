package osddisk

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/cephcluster"
)

// Create makes the OSD of a section whose record says Creating, and does not start it. After an
// interruption it discards what the last attempt has made, and begins again.
func (s Store) Create(ctx context.Context, fsid string, o cephcluster.OSD, r Record) error {
	osds, err := client.Query[state.OSDMap](ctx, s.Ceph, "osd dump", nil)
	if err != nil {
		return err
	}
	if unfinished, ok := osds.OSDWithUUID(r.UUID); ok {
		r.Number = unfinished.Number
		if err := s.Remember(r); err != nil {
			return err
		}
		if _, err := s.Ceph.Run(ctx, ReleaseCommand(r.Number, true)); err != nil {
			return err
		}
	} else if other, exists := osds.OSD(r.Number); exists && !other.IsDestroyed() {
		r.Number = -1
	}
	if o.FileSize > 0 {
		err = s.createOnFile(ctx, o, r)
	} else {
		err = s.createOnDisk(ctx, fsid, o, &r)
	}
	if err != nil {
		return err
	}
	// A failure here discards the new OSD, so an election of the monitors must not cause one.
	var after state.OSDMap
	if err := client.Decode(ctx, s.Ceph, client.Command{Prefix: "osd dump", Timeout: time.Minute}, &after); err != nil {
		return err
	}
	created, ok := after.OSDWithUUID(r.UUID)
	if !ok {
		return errors.New("the monitors do not know the new OSD")
	}
	if err := s.ForgetHold(created.Daemon()); err != nil { // of an earlier OSD with this number
		return err
	}
	return s.Remember(Record{UUID: r.UUID, Section: o.Name, Disk: o.Disk, Number: created.Number})
}

// ReleaseCommand returns the command that takes an OSD that is down out of the cluster. With
// keepNumber, its number and its place in the CRUSH map stay for a replacement.
func ReleaseCommand(number int, keepNumber bool) client.Command {
	prefix := "osd purge-actual"
	if keepNumber {
		prefix = "osd destroy-actual"
	}
	return client.Command{Prefix: prefix, Args: client.Args{"id": number, "yes_i_really_mean_it": true}}
}

func (s Store) createOnFile(ctx context.Context, o cephcluster.OSD, r Record) error {
	secret, err := keyring.NewSecret(ctx, s.Machine)
	if err != nil {
		return err
	}
	args := client.Args{"uuid": r.UUID}
	if r.Number >= 0 {
		args["id"] = r.Number
	}
	settings := map[string]string{"cephx_secret": secret}
	if o.Class != "" {
		settings["crush_device_class"] = o.Class
	}
	input, _ := json.Marshal(settings) // strings cannot fail
	output, err := s.Ceph.Run(ctx, client.Command{Prefix: "osd new", Args: args, Input: input})
	if err != nil {
		return err
	}
	var assigned struct{ OSDID int }
	if err := json.Unmarshal(output, &assigned); err != nil {
		return fmt.Errorf("ceph osd new: unexpected output %q", output)
	}
	d := state.OSDDaemon(assigned.OSDID)
	if err := s.clearDir(ctx, d); err != nil {
		return err
	}
	image, dir := s.imagePath(r.UUID), s.Dir(d)
	err = errors.Join(s.Save(image, ""), os.Truncate(image, o.FileSize),
		s.Save(filepath.Join(dir, "keyring"), keyring.Format(d.String(), secret, nil)), os.Symlink(image, filepath.Join(dir, "block")))
	if err != nil {
		return err
	}
	// It runs as root: a process that changes its user would outlive a killed agent, and disturb the next attempt.
	if _, err := s.Exec(ctx, "ceph-osd", "--conf", s.Conf, "--no-mon-config", "--mkfs", "--id", d.ID, "--osd-uuid", r.UUID, "--log-file", "", "--admin-socket", ""); err != nil {
		return err
	}
	return s.Own(dir)
}

func (s Store) createOnDisk(ctx context.Context, fsid string, o cephcluster.OSD, r *Record) error {
	release, err := host.Flock(ctx, s.DiskLock)
	if err != nil {
		return err
	}
	defer release()
	if r.Number >= 0 {
		if err := s.clearDir(ctx, state.OSDDaemon(r.Number)); err != nil {
			return err
		}
	}
	if err := s.removeVolumes(ctx, r.UUID); err != nil {
		return err
	}
	number, err := s.safeNumber(ctx, fsid, r.Number)
	if err = errors.Join(err, s.MakeDir(s.Lib(cephcluster.OSDDaemon))); err != nil {
		return err
	}
	argv, err := s.makeVolumes(ctx, fsid, o, r)
	if err != nil {
		return err
	}
	if number >= 0 {
		argv = append(argv, "--osd-id", strconv.Itoa(number))
	}
	if o.Class != "" {
		argv = append(argv, "--crush-device-class", o.Class)
	}
	if o.Encrypted {
		argv = append(argv, "--dmcrypt")
	}
	key, err := keyring.Ensure(ctx, s.Ceph, "client.bootstrap-osd", "mon", "allow profile bootstrap-osd")
	if err != nil {
		return err
	}
	if err := s.Save(s.Lib("bootstrap-osd", "ceph.keyring"), key.String()); err != nil {
		return err
	}
	return s.prepare(ctx, r.UUID, argv)
}

// prepare runs ceph-volume. If that fails, it removes the directory that it has left, which
// would pass for a daemon of this node when another node gets the number.
func (s Store) prepare(ctx context.Context, uuid string, options []string) error {
	before, err := s.List(ctx)
	if err != nil {
		return err
	}
	failure := s.cephVolume(ctx, append([]string{"prepare", "--bluestore", "--no-systemd", "--osd-fsid", uuid}, options...)...)
	if failure == nil {
		return nil
	}
	after, err := s.List(ctx)
	for d, local := range after {
		if _, existed := before[d]; !existed && !local.Running && d.Type == cephcluster.OSDDaemon {
			err = errors.Join(err, s.clearDir(ctx, d))
		}
	}
	return errors.Join(failure, err)
}

// safeNumber returns the number for a new OSD, or -1 if Ceph may choose it. When ceph-volume fails, it
// erases every volume of the node that has the OSD's number, even one of another cluster.
func (s Store) safeNumber(ctx context.Context, fsid string, wanted int) (int, error) {
	volumes, err := s.volumes(ctx)
	if err != nil {
		return 0, err
	}
	foreign := map[string]Volume{}
	for _, v := range volumes {
		if v.Number != "" && v.Cluster != fsid {
			foreign[v.Number] = v
		}
	}
	if v, clashes := foreign[strconv.Itoa(wanted)]; clashes {
		return 0, fmt.Errorf("%s is osd.%d of another Ceph cluster, which ceph-volume would erase after an error; take that disk out of the node first", v.path(), wanted)
	}
	if wanted >= 0 || len(foreign) == 0 {
		return wanted, nil
	}
	osds, err := client.Query[state.OSDMap](ctx, s.Ceph, "osd dump", nil)
	for number := 0; ; number++ {
		_, taken := osds.OSD(number)
		if _, clashes := foreign[strconv.Itoa(number)]; !taken && !clashes {
			return number, err
		}
	}
}

func (s Store) cephVolume(ctx context.Context, args ...string) error {
	_, err := s.Runner.Run(ctx, host.Command{Argv: append([]string{"ceph-volume", "lvm"}, args...), Foreign: true})
	if err == nil || ctx.Err() != nil {
		return err
	}
	// It prints every command that it runs. Its last line is the error.
	text := strings.TrimSpace(err.Error())
	last := strings.TrimLeft(text[strings.LastIndexByte(text, '\n')+1:], "-> ")
	return fmt.Errorf("ceph-volume lvm %s: %.300s; see /var/log/ceph/ceph-volume.log", args[0], last)
}

// Devices returns the disks of a section with what each is wanted for, its data disk first.
func Devices(fsid string, o cephcluster.OSD) (paths []string, uses []Use) {
	for i, path := range []string{o.Disk, o.DB, o.WAL} {
		use := Use{FSID: fsid, Wipe: o.Wipe, Except: o.UUID}
		if i == 0 {
			use.Shares = o.PerDevice
		}
		if path != "" {
			paths, uses = append(paths, path), append(uses, use)
		}
	}
	return paths, uses
}

// makeVolumes creates the logical volumes of an OSD, and returns ceph-volume's options for them.
func (s Store) makeVolumes(ctx context.Context, fsid string, o cephcluster.OSD, r *Record) (options []string, err error) {
	groups, err := s.takeDisks(ctx, fsid, o, r)
	if err != nil {
		return nil, err
	}
	rows, err := s.report(ctx, "vgs", "vg_extent_count,vg_extent_size", groups[o.Disk])
	if err != nil || len(rows) != 1 {
		return nil, cmp.Or(err, fmt.Errorf("volume group %s is missing", groups[o.Disk]))
	}
	extents, _ := strconv.ParseInt(rows[0]["vg_extent_count"], 10, 64)
	extentSize, _ := strconv.ParseInt(rows[0]["vg_extent_size"], 10, 64)
	size := extents / int64(o.PerDevice) * extentSize
	for _, v := range []struct {
		role, option, disk string
		size               int64
	}{{"block", "--data", o.Disk, size}, {"db", "--block.db", o.DB, cmp.Or(o.DBSize, size/10)}, {"wal", "--block.wal", o.WAL, cmp.Or(o.WALSize, size/100)}} {
		if v.disk == "" {
			continue
		}
		name := "osd-" + v.role + "-" + r.UUID
		if _, err := s.Exec(ctx, "lvcreate", "--yes", "--size", fmt.Sprintf("%dk", v.size>>10), "--name", name, groups[v.disk]); err != nil {
			return nil, err
		}
		options = append(options, v.option, groups[v.disk]+"/"+name)
	}
	return options, nil
}

// takeDisks returns the volume group on each disk of a section, and creates those that are
// missing. It changes no disk unless all can be used.
func (s Store) takeDisks(ctx context.Context, fsid string, o cephcluster.OSD, r *Record) (map[string]string, error) {
	paths, uses := Devices(fsid, o)
	disks := make([]Disk, len(paths))
	for i, path := range paths {
		d := s.Inspect(ctx, path)
		if slices.Contains(r.Taken, path) && d.Group == "" && slices.Equal(d.Signatures, []string{"LVM2_member"}) {
			uses[i].Wipe = []string{d.Fingerprint} // an interrupted vgcreate has left it
		}
		if err := d.Refusal(uses[i]); err != nil {
			return nil, err
		}
		disks[i] = d
	}
	r.Taken = paths
	if err := s.Remember(*r); err != nil {
		return nil, err
	}
	groups := map[string]string{}
	for _, d := range disks {
		if groups[d.Path] != "" {
			continue
		}
		if groups[d.Path] = d.Group; d.isCephGroup() {
			continue
		}
		if d.NeedsWipe() {
			if _, err := s.Exec(ctx, slices.Concat([]string{"wipefs", "--all"}, d.partitions, []string{d.Path})...); err != nil {
				return nil, err
			}
		}
		// Without --yes and --force, LVM refuses a disk that has got a signature since the check.
		groups[d.Path] = "ceph-" + uuid.NewV4().String()
		if _, err := s.Exec(ctx, "vgcreate", groups[d.Path], d.Path); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// Activate fills the directory of an OSD on LVM, which is empty after a boot.
func (s Store) Activate(ctx context.Context, r Record) error {
	d := state.OSDDaemon(r.Number)
	if _, err := os.Stat(filepath.Join(s.Dir(d), "block")); err != nil || !s.holds(d, r.UUID) {
		if _, err := os.Stat(s.imagePath(r.UUID)); err == nil {
			return fmt.Errorf("the directory %s is incomplete", s.Dir(d))
		}
		if err := s.cephVolume(ctx, "activate", "--no-systemd", d.ID, r.UUID); err != nil {
			return err
		}
	}
	if _, err := os.Stat(s.imagePath(r.UUID)); err == nil || !s.Systemd {
		return nil
	}
	_, err := s.Exec(ctx, "systemctl", "enable", activationUnit(r))
	return err
}

// activationUnit activates and starts an OSD at boot.
func activationUnit(r Record) string {
	return fmt.Sprintf("ceph-volume@lvm-%d-%s.service", r.Number, r.UUID)
}

// holds reports whether the directory of a daemon belongs to the OSD with a UUID.
func (s Store) holds(d cephcluster.Daemon, uuid string) bool {
	return daemon.ReadLine(filepath.Join(s.Dir(d), "fsid")) == uuid
}
