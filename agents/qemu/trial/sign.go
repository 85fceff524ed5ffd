package trial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
)

// What a console shows.
var (
	asks  = lazyregexp.New(`(?i)(login: |[#$] )$`)
	fails = lazyregexp.New(`(?i)kernel panic.*|no bootable device.*|grub rescue>|\(initramfs\)|you are in emergency mode|give root password for maintenance|dracut:/#`)
)

const (
	poll   = 500 * time.Millisecond
	settle = 5 * time.Second // after the first packet: firmware that looks for a server says who it is
	most   = 64 << 10        // bytes of a console that are looked at
)

// A Watch looks for signs of one VM that was started.
type Watch struct {
	At   node.Node
	VMID uint32

	mu   sync.Mutex
	said map[string]string // the end of what each console shows
}

// Sign waits until a VM shows that it has booted: its guest agent answers, a console asks for
// a login, or the VM speaks on its network. Where it should have an agent, that is waited
// for, and the others count only when ctx ends.
func (w *Watch) Sign(ctx context.Context) (sign string, err error) {
	r, _, err := w.At.Record(w.VMID)
	if err != nil {
		return "", err
	}
	var reading sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer reading.Wait()
	defer cancel()
	w.said = map[string]string{}
	for _, key := range r.Config.Indexed("serial") {
		reading.Go(func() { w.read(ctx, key) })
	}
	packets := w.packets(ctx, r.Config)
	agent, _ := r.Config.Options("agent", "enabled")
	waits := schema.IsTrue(agent["enabled"], false)
	for {
		if waits {
			if c, err := agentchannel.Dial(ctx, cmdline.RunFile(w.At.RunDir, w.VMID, "qga")); err == nil {
				return "its guest agent responds", c.Close()
			}
		}
		if sign, err = w.console(sign); err == nil {
			err = w.alive(context.WithoutCancel(ctx))
		}
		if err != nil {
			return "", err
		}
		if sign == "" && packets() {
			sign = "it sends network packets"
		}
		if sign != "" && !waits {
			return sign, nil
		}
		if wait.Sleep(ctx, poll) != nil {
			if sign != "" {
				return sign + ", but its guest agent does not respond", nil
			}
			return "", errors.New("no sign of it booting: no guest agent response, no login prompt on a console, and no network packet" + w.last())
		}
	}
}

// alive requires that the VM goes on.
func (w *Watch) alive(ctx context.Context) error {
	status, err := w.At.Status(ctx, w.VMID)
	if err == nil && status != "running" {
		err = fmt.Errorf("it is %s%s", status, w.last())
	}
	return err
}

// read keeps the end of what a console shows.
func (w *Watch) read(ctx context.Context, key string) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", cmdline.RunFile(w.At.RunDir, w.VMID, key))
	if err != nil {
		return // the other signs are left
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, _ = conn.Write([]byte("\n")) // some ask only then
	for buffer := make([]byte, 4096); ; {
		n, err := conn.Read(buffer)
		w.mu.Lock()
		text := w.said[key] + string(buffer[:n])
		w.said[key] = text[max(len(text)-most, 0):]
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// controls are what moves a cursor or changes colours.
var controls = lazyregexp.New(`\x1b\[[0-9;?]*[a-zA-Z]|\r`)

// console looks at the consoles.
func (w *Watch) console(sign string) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, text := range w.said {
		text = controls.ReplaceAllString(text, "")
		if found := fails.FindString(text); found != "" {
			return "", fmt.Errorf("%s says: %s", key, found)
		}
		if asks.MatchString(text) {
			sign = key + " shows a login prompt"
		}
	}
	return sign, nil
}

// last is the last line that a console has shown.
func (w *Watch) last() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, text := range w.said {
		lines := strings.Split(strings.TrimSpace(controls.ReplaceAllString(text, "")), "\n")
		if line := lines[len(lines)-1]; line != "" {
			return fmt.Sprintf("; %s ends with: %.200s", key, line)
		}
	}
	return ""
}

// packets has what a VM sends on its first NIC noted, and tells whether it was its system
// that has spoken.
func (w *Watch) packets(ctx context.Context, c cmdline.Config) (spoke func() bool) {
	nics := c.Indexed("net")
	if len(nics) == 0 {
		return func() bool { return false }
	}
	file := cmdline.PrivateFile(w.At.RunDir, w.VMID, "packets")
	err := w.At.Command(ctx, w.VMID, "object-add", map[string]any{"qom-type": "filter-dump", "id": "trial", "netdev": slices.Min(nics), "file": file, "maxlen": 1024}, nil)
	var first time.Time
	return func() bool {
		content, e := os.ReadFile(file)
		if err != nil || e != nil || len(content) <= 24 || bytes.Contains(content, []byte("PXEClient")) { // a head of 24 bytes is always there
			return false
		}
		if first.IsZero() {
			first = time.Now()
		}
		return time.Since(first) >= settle
	}
}
