package methods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/node"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// monitors are the methods that talk with a VM's QEMU.
func (d domain) monitors() []method.Method {
	return []method.Method{
		{At: "POST" + one + "/monitor", Text: "Run a command in the QEMU monitor of a VM.", Needs: method.OneOn("/vms/{vmid}", "Sys.Audit", "Sys.Modify"), OnNode: true, Do: d.About(d.command),
			Keys: schema.Keys{"command": schema.Text().Must().Help("The QEMU monitor command.")}},
		{At: "PUT" + one + "/sendkey", Tool: "qm sendkey <vmid> <key>", Text: "Send a key combination to a VM, such as ctrl-alt-delete.", Needs: method.On("/vms/{vmid}", "VM.Console"), OnNode: true, Do: d.About(d.sendKey),
			Keys: schema.Keys{"key": schema.Text().Must().Help("The key combination, in QEMU's key names, such as ctrl-alt-delete."), "skiplock": tasks.SkipLock()}},
		{At: "POST" + one + "/dbus-vmstate", Text: "Choose whether the next live migration of a running VM transfers its connection tracking (conntrack) state.", Needs: method.On("/vms/{vmid}", "VM.Migrate"), OnNode: true, Do: d.About(d.conntrack),
			Keys: schema.Keys{"action": schema.Choice("start", "stop").Must().Help("Use start to transfer the connection tracking state with the VM, and stop to leave it behind.")}},
	}
}

// Commands of the monitor that are not for root alone: the first show something, the
// others change no more than the VM. Any other may reach files or networks of the node.
var (
	harmless = []string{"help", "?", "info"}
	ordinary = strings.Fields("announce_self backup_cancel balloon block_job_cancel block_job_complete block_job_pause block_job_resume " +
		"block_job_set_speed block_resize block_set_io_throttle boot_set c calc_dirty_rate cancel_vcpu_dirty_limit chardev-send-break closefd commit cont cpu " +
		"delvm eject exit_preconfig expire_password getfd gpa2hpa gpa2hva gva2gpa i loadvm log migrate_cancel migrate_continue migrate_pause " +
		"migrate_set_capability migrate_set_parameter migrate_start_postcopy mouse_button mouse_move mouse_set one-insn-per-tb p print q qemu-io qom-get " +
		"qom-list quit replay_break replay_delete_break replay_seek ringbuf_read ringbuf_write s savevm sendkey set_link set_password set_vcpu_dirty_limit " +
		"snapshot_blkdev_internal snapshot_delete_blkdev_internal stop stopcapture sum sync-profile system_powerdown system_reset system_wakeup trace-event " +
		"x x_colo_lost_heartbeat xp")
)

func (d domain) command(ctx context.Context, a *guests.Asked) (any, error) {
	words := strings.Fields(a.Values["command"])
	switch {
	case len(words) == 0:
		return nil, errors.New("no command specified")
	case slices.Contains(harmless, words[0]):
	case slices.Contains(ordinary, words[0]):
		if err := a.May(method.Need{Path: "/", Privileges: []string{"Sys.Modify"}}); err != nil {
			return nil, err
		}
	case !a.Root():
		return nil, fmt.Errorf("root-only command '%s'", words[0])
	}
	var said string
	err := d.talk(ctx, a, func(m *monitor.Monitor) (err error) {
		said, err = m.Line(ctx, a.Values["command"])
		return err
	})
	if err != nil {
		said = fmt.Sprintf("ERROR: %s\n", err)
	}
	return said, nil
}

// lineWait is how long QEMU may take for a line.
const lineWait = 25 * time.Second

// talk holds a conversation with the VM's QEMU.
func (d domain) talk(ctx context.Context, a *guests.Asked, say func(*monitor.Monitor) error) error {
	if err := guests.Running(ctx, a); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lineWait)
	defer cancel()
	return node.Node{Files: a.Files(), RunDir: d.run, Log: d.Log}.QMP(ctx, a.Guest.VMID, say)
}

func (d domain) sendKey(ctx context.Context, a *guests.Asked) (any, error) {
	if err := a.ForRoot("skiplock"); err != nil {
		return nil, err
	}
	return nil, d.talk(ctx, a, func(m *monitor.Monitor) error { return m.Press(ctx, a.Values["key"]) })
}

// conntrack has the effect of the helper that Proxmox VE attaches to QEMU by D-Bus. Here the
// migration's own tunnel carries the connections, so there is no process to start.
func (d domain) conntrack(ctx context.Context, a *guests.Asked) (any, error) {
	if err := guests.Running(ctx, a); err != nil {
		return nil, err
	}
	return nil, node.Node{Files: a.Files(), RunDir: d.run, Log: d.Log}.SetConntrack(ctx, a.Guest.VMID, a.Values["action"] == "start")
}
