package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/node"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/dir"
)

// newSession is VM 500 on its way to a node whose tree is a plain directory. The caller
// may do everything with the VM, and nothing else.
func newSession(t *testing.T) *session {
	t.Helper()
	tree := pvefs.At(t.TempDir())
	guestlist.WriteSingleNode(t, tree)
	for _, dir := range []string{"nodes/n1/qemu-server", "nodes/n1/tasks", "firewall", layout.PowerDir} {
		must(t, os.MkdirAll(tree.Path(dir), 0o755))
	}
	at := node.Node{Files: conf.Files{Tree: tree, Node: "n1", Kind: layout.QEMU, Locks: t.TempDir()}, RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	at.Catalog = storage.Catalog{Tree: tree, Node: "n1", Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}}
	as := func(caller string) (*method.Call, error) {
		return &method.Call{Caller: method.Caller{User: caller}, Rights: sender{}}, nil
	}
	v := Verbs{Kind: layout.QEMU, Job: at.Job, RunDir: at.RunDir, Live: noQEMU{}, Local: func(*guest.Config) []string { return nil }, As: as}
	s := v.newSession(at.Job(500, map[string]string{KeyCaller: "ann@pve", KeyBridges: "vmbr0", KeyStorages: "store"}, &task.Log{}))
	s.made["store:500/vm-500-disk-0.raw"] = true
	s.write(t, "nodes/n1/qemu-server/500.conf", "lock: create\n")
	s.write(t, "storage.cfg", "dir: store\n\tpath "+t.TempDir()+"\n\tcontent images,snippets\n")
	return s
}

// noQEMU is for sessions that must not get as far as QEMU.
type noQEMU struct{ Live }

// sender has all privileges on guest 500 and on the untagged bridge vmbr0.
type sender struct{}

func (sender) Check(_ method.Caller, path string, privileges ...string) error {
	if path == "/vms/500" || path == "/sdn/zones/localnet/vmbr0" {
		return nil
	}
	return fmt.Errorf("no %s on %s", privileges, path)
}

func (s sender) CheckAny(c method.Caller, path string, privileges ...string) error {
	return s.Check(c, path, privileges...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *session) write(t *testing.T, path, text string) {
	t.Helper()
	must(t, s.Tree.Save(path, []byte(text)))
}

// text is a file of the tree, "" if it is not there.
func (s *session) text(path string) string {
	text, _ := os.ReadFile(s.Tree.Path(path))
	return string(text)
}

// TestStrangersGetNothingElse: whoever may send a VM may not reach beyond it.
func TestStrangersGetNothingElse(t *testing.T) {
	for line, want := range map[string]string{
		"scsi0: store:500/vm-500-disk-0.raw,size=1M\nide2: none,media=cdrom\nnet0: virtio,bridge=vmbr0\nserial0: socket": "",
		"rng0: source=/dev/urandom\nnuma0: cpus=0\nusb0: spice\nvmgenid: 0\nciuser: ann":                                 "",
		"args: -drive file=/dev/sda":             "only root can set 'args' config",
		"hookscript: store:snippets/x":           "only root can set 'hookscript' config",
		"hostpci0: 01:00.0":                      "only root can set 'hostpci0' config",
		"serial0: /dev/ttyS0":                    "only root can set 'serial0' config",
		"usb0: host=1-1":                         "only root can set 'usb0' config",
		"parallel0: /dev/parport0":               "only root can set 'parallel0' config",
		"ivshmem: size=1,name=other":             "only root can set 'ivshmem' config",
		"efidisk0: /dev/sda":                     "efidisk0: the incoming configuration names volume '/dev/sda', which the source cluster did not send with this VM",
		"hugepages: 1024":                        "only root can set 'hugepages' config",
		"affinity: 0":                            "only root can set 'affinity' config",
		"startup: order=1":                       "no [Sys.Modify] on /",
		"rng0: source=/dev/hwrng":                "no [Mapping.Use] on /mapping/hwrng",
		"cicustom: user=store:snippets/secret":   "missing privileges to access store:snippets/secret",
		"vmstatestorage: store":                  "no [Datastore.AllocateSpace] on /storage/store",
		"scsi0: store:100/vm-100-disk-0.raw":     "scsi0: the incoming configuration names volume 'store:100/vm-100-disk-0.raw', which the source cluster did not send with this VM",
		"scsi0: /dev/sda":                        "scsi0: the incoming configuration names volume '/dev/sda', which the source cluster did not send with this VM",
		"ide2: store:iso/secret.iso,media=cdrom": "ide2: the incoming configuration names volume 'store:iso/secret.iso', which the source cluster did not send with this VM",
		"unused0: store:100/vm-100-disk-1.raw":   "unused0: the incoming configuration names volume 'store:100/vm-100-disk-1.raw', which the source cluster did not send with this VM",
		"net0: virtio,bridge=vmbr1":              "net0: 'vmbr1' is not one of the bridges",
		"net0: virtio,bridge=vmbr0,tag=7":        "no [SDN.Use] on /sdn/zones/localnet/vmbr0/7",
		"net0: virtio,bridge=vmbr0,trunks=2;9":   "no [SDN.Use] on /sdn/zones/localnet/vmbr0/2",
	} {
		s := newSession(t)
		r, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: line + "\n"})
		if err == nil && want == "" {
			continue
		}
		if err == nil || want == "" || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v, want %q", line, r, err, want)
		}
	}
}

// TestOnlyTheVMComes: what its file says of the other cluster stays there. An image in
// another format than its name says would be one that QEMU searches for other files.
func TestOnlyTheVMComes(t *testing.T) {
	s := newSession(t)
	_, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: "scsi0: store:500/vm-500-disk-0.raw,format=qcow2,size=1M\n" +
		"vmstate: store:100/vm-100-state-x.raw\nparent: xx\n[special:fleecing]\nfleecing-images: store:100/vm-100-disk-0.raw\n[xx]\nmemory: 64\n"})
	must(t, err)
	if got, want := s.text("nodes/n1/qemu-server/500.conf"), "lock: create\nscsi0: store:500/vm-500-disk-0.raw,size=1M\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestQEMUIsToldOfMachinesOnly: what a sender says of the machine becomes part of a
// command line.
func TestQEMUIsToldOfMachinesOnly(t *testing.T) {
	for _, p := range []struct {
		startParams
		fine bool
	}{
		{startParams{Machine: "pc-i440fx-9.2+pve1", CPU: "kvm64,enforce,+kvm_pv_eoi,hv-vendor-id=x", HostMTU: "net0=1500"}, true},
		{startParams{}, true},
		{startParams{Machine: "pc-i440fx-7.2,kernel=/boot/vmlinuz,initrd=/etc/shadow", CPU: "kvm64"}, false},
		{startParams{CPU: "kvm64 -drive"}, false},
		{startParams{HostMTU: "net0=1500,romfile=/etc/shadow"}, false},
	} {
		s := newSession(t)
		s.config = guest.New(layout.QEMU, 500)
		if err := p.check(); (err == nil) != p.fine {
			t.Errorf("%+v: %v", p.startParams, err)
		}
		if p.fine {
			continue
		}
		if _, err := s.answer(t.Context(), command{Cmd: cmdStart, Start: &p.startParams}); err == nil || s.Text(keyStarted) != "" {
			t.Errorf("%+v: started, %v", p.startParams, err)
		}
	}
}

// TestNothingIsLeft of a VM that did not come.
func TestNothingIsLeft(t *testing.T) {
	for _, comes := range []bool{false, true} {
		s := newSession(t)
		_, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: "memory: 64\n", Firewall: "[OPTIONS]\n\nenable: 1\n"})
		must(t, err)
		if comes {
			_, err = s.answer(t.Context(), command{Cmd: cmdUnlock})
			must(t, err)
		}
		must(t, settle(t.Context(), s.verbs, s.Job))
		conf, rules := s.text("nodes/n1/qemu-server/500.conf"), s.text("firewall/500.fw")
		if comes != (conf == "memory: 64\n") || comes != (rules != "") {
			t.Errorf("comes: %v: %q, %q", comes, conf, rules)
		}
	}
}

func TestAFailedArrivalPutsBackTheFirewallThatWasThere(t *testing.T) {
	const copied = "[OPTIONS]\nenable: 1\n[RULES]\nIN DROP\n"
	s := newSession(t)
	s.write(t, "firewall/500.fw", copied)
	for range 2 {
		_, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: "memory: 64\n", Firewall: "[OPTIONS]\n\nenable: 1\n"})
		must(t, err)
	}
	must(t, settle(t.Context(), s.verbs, s.Job))
	if got := s.text("firewall/500.fw"); got != copied {
		t.Errorf("got %q, want %q", got, copied)
	}
}

// TestNothingIsTakenAfterwards: the VM is somebody's then, or another's.
func TestNothingIsTakenAfterwards(t *testing.T) {
	s := newSession(t)
	for _, c := range []command{{Cmd: cmdConfig, Conf: "memory: 64\n"}, {Cmd: cmdUnlock}} {
		_, err := s.answer(t.Context(), c)
		must(t, err)
	}
	for _, c := range []command{{Cmd: cmdConfig, Conf: "memory: 1\n"}, {Cmd: cmdStart, Start: &startParams{}}, {Cmd: cmdDisk}} {
		if _, err := s.answer(t.Context(), c); err == nil || err.Error() != "the VM has already been transferred to this cluster" {
			t.Errorf("%s: %v", c.Cmd, err)
		}
	}
}

// TestNobodyFillsTheLog with commands that are none.
func TestNobodyFillsTheLog(t *testing.T) {
	s := newSession(t)
	here, there := net.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- s.serve(t.Context(), here)
		here.Close()
	}()
	l := newLine(there)
	for n := 0; ; n++ {
		var r reply
		if err := errors.Join(l.write(command{Cmd: "nonsense"}), l.read(&r)); err != nil {
			break
		}
		if r.Success || n > maxRefused {
			t.Fatalf("%d: %+v", n, r)
		}
	}
	if err := <-ended; err == nil {
		t.Error("it ended well")
	}
}

// TestNeverTwoOfOneVM: who cannot note whether the VM has changed hands lets nobody else
// run it, or has not given it away.
func TestNeverTwoOfOneVM(t *testing.T) {
	s := newSession(t)
	s.config = guest.New(layout.QEMU, 500)
	looked := errors.New("looked")
	agent, err := task.New(task.Options{Tree: s.Tree, Node: "n1", LogDir: t.TempDir(), Log: node.Of(s.Job).Log, Handlers: map[string]task.Handler{
		"qmtunnel": func(ctx context.Context, _ task.Request, log *task.Log) error {
			s.Log = log
			files, err := filepath.Glob(s.Tree.Path("nodes/n1/tasks/UPID*"))
			if err != nil || len(files) != 1 {
				return fmt.Errorf("%v, %w", files, err)
			}
			if err := os.Remove(files[0]); err != nil { // nothing can be noted any more
				return err
			}
			here, there := net.Pipe()
			go func() {
				defer here.Close()
				if err := s.serve(ctx, here); !errors.Is(err, errUnsure) {
					t.Errorf("the connection ended with %v", err)
				}
			}()
			if err := newLine(there).write(command{Cmd: cmdUnlock}); err != nil {
				return err
			}
			if answer, err := io.ReadAll(there); len(answer) > 0 || err != nil {
				t.Errorf("answer %q, %v", answer, err)
			}
			from := &sending{Job: s.Job}
			if err := from.finish(ctx); err == nil || from.Text(keyPhase) != leaving {
				t.Errorf("it is %s, %v", from.Text(keyPhase), err)
			}
			return looked
		},
	}})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(ctx) }()
	if err := task.Ask(ctx, s.Tree, "n1", task.Request{Type: "qmtunnel", ID: "500"}); err == nil {
		t.Error("nothing was done")
	}
	cancel()
	must(t, <-ended)
}

// TestOneTaskDoesNotUnlockForAnother: of two that begin at once, one has the VM.
func TestOneTaskDoesNotUnlockForAnother(t *testing.T) {
	const path = "nodes/n1/qemu-server/500.conf"
	s := newSession(t)
	s.write(t, path, "memory: 64\n")
	second := &sending{Job: s.Job, p: plan{digest: layout.Digest("memory: 64\n")}}
	first := &sending{Job: s.Job, p: second.p}
	first.Params = map[string]string{}
	must(t, first.lock(t.Context()))
	locked := s.text(path)
	if err := second.lock(t.Context()); err == nil {
		t.Error("both have locked it")
	}
	must(t, s.verbs.repairSend(t.Context(), second.Job))
	if now := s.text(path); now != locked || !strings.Contains(now, "lock: migrate") {
		t.Errorf("%q has become %q", locked, now)
	}
	must(t, s.verbs.repairSend(t.Context(), first.Job))
	if now := s.text(path); now != "memory: 64\n" {
		t.Errorf("not unlocked by its own task: %q", now)
	}
}

// TestTokensDoNotLieAbout: whoever asked for the task may be gone before its end.
func TestTokensDoNotLieAbout(t *testing.T) {
	s := newSession(t)
	must(t, os.Mkdir(s.Tree.Path("priv"), 0o700))
	s.write(t, "priv/remote-1", "host=192.0.2.1,apitoken=PVEAPIToken=a@pve!b=c\n")
	from := &sending{Job: s.Job}
	from.Params[KeyEndpoint] = "priv/remote-1"
	if at, err := from.endpoint(t.Context()); err != nil || at["host"] != "192.0.2.1" || s.text("priv/remote-1") != "" {
		t.Errorf("%v, %v; left: %q", at, err, s.text("priv/remote-1"))
	}
}

// TestProtectedVMsStay, if they were to be removed here.
func TestProtectedVMsStay(t *testing.T) {
	for remove, want := range map[string]string{"0": "<nil>", "1": "can't remove VM 500 - protection mode enabled"} {
		s := newSession(t)
		c, _ := guest.Parse(layout.QEMU, 500, "protection: 1\n")
		s.Params["delete"] = remove
		if err := (&sending{Job: s.Job, verbs: s.verbs, p: plan{config: c}}).fit(t.Context()); fmt.Sprint(err) != want {
			t.Errorf("delete=%s: %v", remove, err)
		}
	}
}

// TestArrivalsLeaveRoom for other tasks of the node.
func TestArrivalsLeaveRoom(t *testing.T) {
	s := newSession(t)
	ctx, cancel := context.WithCancel(t.Context())
	receive := s.verbs.Handlers(map[string]task.Handler{})["qmtunnel"]
	ended := make(chan error)
	const more = 3
	for n := range maxArrivals + more {
		go func() {
			ended <- receive(ctx, task.Request{ID: fmt.Sprint(600 + n), Params: map[string]string{KeyCaller: "ann@pve"}}, &task.Log{})
		}()
	}
	for range more { // nobody else ends before the other clusters come
		if err := <-ended; !strings.Contains(err.Error(), "try again later") {
			t.Error(err)
		}
	}
	cancel()
	for range maxArrivals {
		<-ended
	}
}
