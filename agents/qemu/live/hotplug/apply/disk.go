package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/machine/throttle"
	"etcpve/agents/qemu/prepare/cloudinit"
)

func (m Machine) driveOf(ctx context.Context, key string) (cmdline.Drive, cmdline.Config, error) {
	g, facts, err := m.With(ctx, key)
	if err != nil {
		return cmdline.Drive{}, nil, err
	}
	d, err := cmdline.DriveOf(g, facts, key)
	return d, g.Config, err
}

func nodeArgs(key string) map[string]any { return map[string]any{"node-name": cmdline.NodeName(key)} }

func (m Machine) plugDisk(ctx context.Context, c hotplug.Action) (bool, error) {
	d, config, err := m.driveOf(ctx, c.Key)
	if err != nil {
		return false, err
	}
	devices, err := m.devices(ctx)
	if err != nil {
		return false, err
	}
	if devices[c.Key] { // an agent before this one came no further
		return true, m.Throttle(ctx, config, c.Key)
	}
	if err := m.clearDisk(ctx, c.Key); err != nil {
		return false, err
	}
	if d.IOThread != "" && !devices[d.Controller.ID()] { // what is left of an agent before
		if err := m.try(ctx, "object-del", byID("%s", d.IOThread)); err != nil {
			return false, err
		}
	}
	undo := undoer{Machine: m}
	if d.IOThread != "" && (d.Controller.ID() == "" || !devices[d.Controller.ID()]) {
		undo.run(ctx, "object-add", map[string]any{"qom-type": "iothread", "id": d.IOThread}, "object-del", byID("%s", d.IOThread))
	}
	if d.Blockdev != nil {
		undo.run(ctx, "object-add", d.Limit.Object(), "object-del", byID("%s", throttle.GroupName(c.Key)))
		undo.run(ctx, "blockdev-add", d.Blockdev, "blockdev-del", nodeArgs(c.Key))
	}
	if id := d.Controller.ID(); id != "" && !devices[id] {
		undo.plug(ctx, d.Controller.Arguments())
	}
	undo.plug(ctx, d.Device.Arguments())
	undo.also(func() error { return m.Throttle(ctx, config, c.Key) })
	return undo.err == nil, undo.back(ctx)
}

// unplugDisk takes a disk away once the guest has released it, with everything
// that was made for it. The shared controllers stay.
func (m Machine) unplugDisk(ctx context.Context, c hotplug.Action) (bool, error) {
	if gone, err := m.unplug(ctx, c.Key); err != nil || !gone {
		return false, err
	}
	if err := m.clearDisk(ctx, c.Key); err != nil {
		return false, err
	}
	return true, m.unplugOwn(ctx, c.Key)
}

// clearDisk removes what a disk leaves behind, where it is there. QEMU lets go of
// the volume of a device that is gone a moment later.
func (m Machine) clearDisk(ctx context.Context, key string) error {
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	late := time.After(releaseWait)
	for {
		left, err := m.ClearNodes(ctx, key)
		if err != nil {
			return err
		}
		if left == "" {
			return m.try(ctx, "object-del", byID("%s", throttle.GroupName(key)))
		}
		select {
		case <-poll.C:
		case <-late:
			return fmt.Errorf("QEMU has not released %s", left)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// A node is a block node; Depth counts those it stands on.
type node struct {
	Name   string `json:"node-name"`
	Driver string `json:"drv"`
	Depth  int    `json:"backing_file_depth"`
}

// height orders nodes from the bottom: a file, its format, and the images on top of that.
func (n node) height() int {
	if n.Driver == "file" || n.Driver == "host_device" {
		return -1
	}
	return n.Depth
}

// ClearNodes removes the nodes of a disk that nothing uses, the topmost first, and returns one
// that is in use. It needs only QMP.
func (m Machine) ClearNodes(ctx context.Context, key string) (left string, err error) {
	var nodes []node
	if err := m.QMP(ctx, "query-named-block-nodes", nil, &nodes); err != nil {
		return "", err
	}
	slices.SortStableFunc(nodes, func(a, b node) int { return cmp.Or(b.height()-a.height(), blockdev.CompareForRemoval(a.Name, b.Name)) })
	for _, n := range nodes {
		if !blockdev.IsOwn(n.Name, key) {
			continue
		}
		err := m.QMP(ctx, "blockdev-del", map[string]any{"node-name": n.Name}, nil)
		switch {
		case err != nil && refused(err) == nil:
			return "", err
		case err != nil:
			left = n.Name
		}
	}
	return left, nil
}

// unplugOwn removes the controller and the thread that only this disk used.
func (m Machine) unplugOwn(ctx context.Context, key string) error {
	bus, n, _ := cmdline.DriveBus(key)
	controller := byID("virtioscsi%d", n)["id"].(string)
	thread := "iothread-" + key
	if bus == "scsi" {
		if devices, err := m.devices(ctx); err != nil || !devices[controller] {
			return err
		}
		thread = "iothread-" + controller
		// A controller the guest holds on to takes the next disk of this number.
		if gone, err := m.unplug(ctx, controller); err != nil || !gone {
			return err
		}
	}
	return m.try(ctx, "object-del", byID("%s", thread))
}

func (m Machine) changeThrottle(ctx context.Context, c hotplug.Action) (bool, error) {
	g, _, err := m.With(ctx, c.Key)
	if err != nil {
		return false, err
	}
	return true, m.Throttle(ctx, g.Config, c.Key)
}

// Throttle limits a drive in both places where QEMU keeps a limit.
func (m Machine) Throttle(ctx context.Context, config cmdline.Config, key string) error {
	return m.setLimit(ctx, config, key, true)
}

// ThrottleNew is Throttle for a drive that has never had a limit, and sends nothing if it gets none.
func (m Machine) ThrottleNew(ctx context.Context, config cmdline.Config, key string) error {
	return m.setLimit(ctx, config, key, false)
}

func (m Machine) setLimit(ctx context.Context, config cmdline.Config, key string, mayHaveLimit bool) error {
	o, err := config.Options(key, "file")
	if err != nil || o["file"] == "none" {
		return err
	}
	limit, err := throttle.Parse(key, o)
	if err != nil {
		return err
	}
	if limit.Zero() && !mayHaveLimit {
		return nil
	}
	path, limits := limit.Group()
	err = m.QMP(ctx, "qom-set", map[string]any{"path": path, "property": "limits", "value": limits}, nil)
	if err != nil {
		return err
	}
	return m.QMP(ctx, "block_set_io_throttle", limit.Arguments(), nil)
}

func (m Machine) changeMedium(ctx context.Context, c hotplug.Action) (bool, error) {
	return m.swap(ctx, c.Key, func() error { return nil })
}

// changeCloudInit lets the guest see a cloud-init drive that is made anew.
func (m Machine) changeCloudInit(ctx context.Context, c hotplug.Action) (bool, error) {
	g, _, err := m.With(ctx, c.Key)
	if err != nil {
		return false, err
	}
	key := cloudinit.Drive(g.Config)
	if key == "" {
		return false, errors.New("the VM was started without a cloud-init drive; restart it to add the drive")
	}
	// The drive may be about to get another volume: that one, then.
	_, config, err := m.driveOf(ctx, key)
	if err != nil {
		return false, err
	}
	put, err := m.CloudInit(ctx, key, config[key])
	if err != nil {
		return false, err
	}
	return m.swap(ctx, key, put)
}

// swap opens the tray, takes the old medium out, puts the one that is desired
// in and closes the tray; between is done while the drive is empty, which it does
// not stay if that fails. A guest may have locked the tray; it is opened anyhow.
func (m Machine) swap(ctx context.Context, key string, between func() error) (bool, error) {
	d, _, err := m.driveOf(ctx, key)
	if err != nil {
		return false, err
	}
	drive := byID("%s", key)
	if err := m.open(ctx, key, "blockdev-remove-medium", drive); err != nil {
		return false, err
	}
	if err := m.clearDisk(ctx, key); err != nil {
		return false, err
	}
	failure := between()
	if err := m.insert(ctx, d); err != nil {
		return false, errors.Join(failure, err, m.restoreMedium(ctx, key))
	}
	return failure == nil, failure
}

// insert puts the medium of a drive, if it has one, into its open tray and closes that.
func (m Machine) insert(ctx context.Context, d cmdline.Drive) error {
	drive, undo := byID("%s", d.Key), undoer{Machine: m}
	if d.Blockdev != nil {
		undo.run(ctx, "object-add", d.Limit.Object(), "object-del", byID("%s", throttle.GroupName(d.Key)))
		undo.run(ctx, "blockdev-add", d.Blockdev, "blockdev-del", nodeArgs(d.Key))
		undo.onFailure(func(ctx context.Context) error { return m.QMP(ctx, "blockdev-remove-medium", drive, nil) }) // which an empty drive bears
		undo.also(func() error {
			return m.open(ctx, d.Key, "blockdev-insert-medium", map[string]any{"id": d.Key, "node-name": cmdline.NodeName(d.Key)})
		})
	}
	undo.run(ctx, "blockdev-close-tray", drive, "blockdev-open-tray", drive)
	return undo.back(ctx)
}

// restoreMedium gives an empty drive the medium that is in effect.
func (m Machine) restoreMedium(ctx context.Context, key string) error {
	g, facts, err := m.With(ctx, "")
	if err != nil {
		return err
	}
	d, err := cmdline.DriveOf(g, facts, key)
	if err != nil {
		return err
	}
	return m.insert(ctx, d)
}

// openTries is how often a tray is opened that the guest closes again.
const openTries = 5

// open runs a command that needs an open tray, which the guest may close at any
// moment: Linux does as soon as somebody looks for a medium.
func (m Machine) open(ctx context.Context, key, command string, args map[string]any) (err error) {
	for range openTries {
		if err = m.QMP(ctx, "blockdev-open-tray", map[string]any{"id": key, "force": true}, nil); err != nil {
			return err
		}
		if err = m.QMP(ctx, command, args, nil); refused(err) == nil {
			break
		}
	}
	return err
}
