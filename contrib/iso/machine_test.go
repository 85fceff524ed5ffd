package iso

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"etcpve/fixtures/await"
	"etcpve/fixtures/guardian"
	"etcpve/fixtures/lab"
	"etcpve/fixtures/loopback"
)

const (
	// emulationOptions make an emulated machine bearable; fixtures/emulated/testdata/boot explains them.
	emulationOptions = "console=ttyS0,115200 tsc_early_khz=8000000 tsc=reliable clocksource=tsc no_timer_check " +
		"cryptomgr.notests norandmaps mitigations=off init_on_alloc=0 systemd.ssh_auto=no lsm=landlock,yama,apparmor " +
		"systemd.default_device_timeout_sec=1800 systemd.default_timeout_start_sec=1800"
	// Compiling the profiles of AppArmor would double the time of a first boot.
	quickOptions = emulationOptions + " systemd.mask=apparmor.service"

	webAddress = "10.0.2.15:8006"
)

var slowly = await.Poller{Timeout: 30 * time.Minute, Interval: time.Second}

func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(argv, " "), err, tail(string(out)))
	}
	return string(out)
}

func tail(text string) string { return text[max(0, len(text)-4000):] }

// scratchDir is like t.TempDir, but stays after a failure, since its disks and consoles take long to make again.
func scratchDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "etcpve-iso-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			kept, _ := filepath.Glob(dir + "/*") // the pattern is valid
			t.Log("kept", kept)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("building the ISO needs root")
	}
}

// runMake makes a target with the programs that "make build" has left in bin.
func runMake(t *testing.T, target string, variables ...string) {
	t.Helper()
	run(t, slices.Concat([]string{"env"}, variables, []string{"make", "-C", "../..", "--old-file=build", target})...)
}

// buildISO runs "make iso" with variables such as ANSWER=FILE.
func buildISO(t *testing.T, variables ...string) string {
	iso := filepath.Join(scratchDir(t), "etcpve.iso")
	runMake(t, "iso", append(variables, "ISO="+iso)...)
	return iso
}

func quickISO(t *testing.T, variables ...string) string {
	return buildISO(t, append(variables, "QUICK=1", "KERNEL_OPTIONS="+quickOptions)...)
}

func writeFile(t *testing.T, name, text string) string {
	file := filepath.Join(scratchDir(t), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func blankDisk(t *testing.T, size string) string {
	file := writeFile(t, "disk", "")
	run(t, "truncate", "--size", size, file)
	return file
}

// answerDisk returns a disk with the label for answer files.
func answerDisk(t *testing.T, answer string) string {
	disk := blankDisk(t, "8M")
	run(t, "mkfs.ext4", "-q", "-L", "proxmox-ais", "-d", filepath.Dir(writeFile(t, "answer.toml", answer)), disk)
	return disk
}

// foreignDisk returns a disk that the test expects to stay as it is. Its file system was not unmounted,
// so that even mounting it read-only would write to it.
func foreignDisk(t *testing.T) string {
	disk := blankDisk(t, "64M")
	run(t, "mkfs.ext4", "-q", "-L", "photos", disk)
	run(t, "debugfs", "-w", "-R", "feature needs_recovery", disk)
	hash := func() [sha256.Size]byte {
		content, err := os.ReadFile(disk)
		if err != nil {
			t.Fatal(err)
		}
		return sha256.Sum256(content)
	}
	before := hash()
	t.Cleanup(func() {
		if hash() != before {
			t.Error("a disk that was not chosen has been written to")
		}
	})
	return disk
}

// wantBlank fails if anything was written to one of the sparse files.
func wantBlank(t *testing.T, disks ...string) {
	t.Helper()
	for _, disk := range disks {
		var stat syscall.Stat_t
		if err := syscall.Stat(disk, &stat); err != nil || stat.Blocks != 0 {
			t.Fatalf("%s has %d blocks (%v), want none", disk, stat.Blocks, err)
		}
	}
}

// The following functions return arguments for QEMU.

func drive(file, device string) []string {
	id := fmt.Sprintf("d%.4x", sha256.Sum256([]byte(file)))
	return []string{"-drive", "if=none,format=raw,cache=unsafe,id=" + id + ",file=" + file, "-device", device + ",drive=" + id}
}

// cdrom comes first in the boot order, also after the installation.
func cdrom(iso string) []string { return drive(iso+",media=cdrom,readonly=on", "ide-cd,bootindex=0") }

// secureBoot is UEFI that trusts Microsoft's keys, as a new computer does. Without it, a machine has a BIOS.
func secureBoot(t *testing.T) []string {
	variables := filepath.Join(scratchDir(t), "variables")
	run(t, "cp", "/usr/share/OVMF/OVMF_VARS_4M.ms.fd", variables)
	return []string{"-machine", "smm=on", "-global", "driver=cfi.pflash01,property=secure,value=on",
		"-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.ms.fd", "-drive", "if=pflash,format=raw,file=" + variables}
}

// A network connects the test to the machine, whose address is always 10.0.2.15.
type network struct {
	netdev  string
	slot    string   // of the card; by default it is on the root bus
	enter   []string // the command that runs QEMU in the network's namespace
	dialSSH func() (net.Conn, error)
}

// forwarded returns an address of the test at which QEMU may listen.
func forwarded(port uint16) string { return netip.AddrPortFrom(loopback.Address(1), port).String() }

// dhcpNetwork has a DHCP server, and no way out. The options are further ones for QEMU's user network.
func dhcpNetwork(options ...string) network {
	return network{
		netdev:  strings.Join(append([]string{"user,restrict=on,ipv6=off,hostname=leased,hostfwd=tcp:" + forwarded(10022) + "-10.0.2.15:22"}, options...), ","),
		dialSSH: func() (net.Conn, error) { return net.Dial("tcp", forwarded(10022)) },
	}
}

// clusterNetwork has only the first node of a lab.
func clusterNetwork(t *testing.T, l *lab.Lab) network {
	namespace := onMember(t, l, "ip tuntap add cable mode tap && ip link set cable up && ip route add 10.0.2.15 dev cable src 10.0.2.1 && ip netns identify")
	return network{
		netdev:  "tap,ifname=cable,script=no,downscript=no",
		enter:   []string{"nsenter", "--net=/run/netns/" + namespace},
		dialSSH: func() (net.Conn, error) { return l.Dial(1, "10.0.2.15:22") },
	}
}

func onMember(t *testing.T, l *lab.Lab, command string) string {
	t.Helper()
	out, err := l.Exec(1, command)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// A machine is an emulated computer, seen through its serial console.
type machine struct {
	network
	keyboard io.Writer
	screen   string // the file with all output
	seen     int    // how much of it expect has passed
	cutPower func()
}

func powerOn(t *testing.T, lan network, hardware ...[]string) *machine {
	// Before QEMU 8.0, cmpxchg16b can leave garbage in the processor's flags, and the kernel then panics.
	board := strings.Fields("qemu-system-x86_64 -machine q35,graphics=off -accel tcg,tb-size=1024 -cpu Nehalem,-cx16 -smp 1 -m 2G -nodefaults " +
		"-display none -serial stdio -device virtio-rng -device pcie-root-port,id=upper,chassis=1,addr=10 " +
		"-device virtio-net,netdev=lan,romfile=," + cmp.Or(lan.slot, "addr=9"))
	argv := slices.Concat(lan.enter, board, []string{"-netdev", lan.netdev + ",id=lan"}, slices.Concat(hardware...))
	m := &machine{network: lan, screen: filepath.Join(scratchDir(t), "console")}
	screen, err := os.Create(m.screen)
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	qemu := exec.Command(argv[0], argv[1:]...)
	qemu.Stdout, qemu.Stderr = screen, screen
	if m.keyboard, err = qemu.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	guardian.StartChild(t, qemu)
	m.cutPower = sync.OnceFunc(func() { _, _ = qemu.Process.Kill(), qemu.Wait() }) // it may have ended
	t.Cleanup(m.cutPower)
	t.Logf("the console is in %s: %s", m.screen, qemu)
	return m
}

// escapes move the cursor. The BIOS puts them even into words.
var escapes = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

func (m *machine) output() string {
	text, _ := os.ReadFile(m.screen) // powerOn has created it
	return escapes.ReplaceAllString(string(text), "")
}

// expect waits for each text in turn. It gives up early if the installer or the boot has failed.
func (m *machine) expect(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		slowly.Until(t, "the console", func() error {
			unseen := m.output()[m.seen:]
			if at := strings.Index(unseen, text); at >= 0 {
				m.seen += at + len(text)
				return nil
			}
			err := fmt.Errorf("want %q, got:\n%s", text, tail(unseen))
			for _, end := range []string{"This is a shell.", "(initramfs)", "Kernel panic", "grub rescue>", "Timed out waiting for device", "qemu-system-x86_64: "} {
				if strings.Contains(unseen, end) {
					t.Fatal(err)
				}
			}
			return err
		})
	}
}

func (m *machine) press(t *testing.T, keys string) {
	t.Helper()
	if _, err := io.WriteString(m.keyboard, keys); err != nil {
		t.Fatal(err)
	}
}

func (m *machine) answer(t *testing.T, question, line string) {
	t.Helper()
	m.expect(t, question)
	m.press(t, line+"\n")
}

// passMenus takes the default entry in so many menus of GRUB, whose countdown can take minutes on a busy machine.
func (m *machine) passMenus(t *testing.T, count int) {
	t.Helper()
	for range count {
		m.expect(t, "command-line")
		m.press(t, "\r")
	}
}

// A shell runs commands as root over SSH.
type shell struct{ client *ssh.Client }

// login waits until the console shows the node's address and its first boot is complete.
func (m *machine) login(t *testing.T, auth ssh.AuthMethod) shell {
	t.Helper()
	m.expect(t, "Open https://"+webAddress+"/")
	var s shell
	slowly.Until(t, "SSH", func() error {
		conn, err := m.dialSSH()
		if err != nil {
			return err
		}
		config := &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{auth}, HostKeyCallback: ssh.InsecureIgnoreHostKey()}
		secured, channels, requests, err := ssh.NewClientConn(conn, "", config)
		if err == nil {
			s.client = ssh.NewClient(secured, channels, requests)
		}
		return err
	})
	t.Cleanup(func() { s.client.Close() })
	s.must(t, "systemctl is-system-running --wait || { systemctl --failed; journalctl -b -p warning; journalctl -b -u etcpve-first-boot; false; }")
	return s
}

func (s shell) run(script string) (string, error) {
	session, err := s.client.NewSession()
	if err != nil {
		return "", err
	}
	defer session.Close()
	defer time.AfterFunc(slowly.Timeout, func() { s.client.Close() }).Stop()
	out, err := session.CombinedOutput("set -e -o pipefail; " + script)
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, tail(string(out)))
	}
	return string(out), nil
}

func (s shell) must(t *testing.T, script string) string {
	t.Helper()
	out, err := s.run(script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// check runs a script, and returns an error unless its output has all the parts.
func (s shell) check(script string, parts []string) error {
	out, err := s.run(script)
	for _, part := range parts {
		if err == nil && !strings.Contains(out, part) {
			return fmt.Errorf("%s: want %q, got:\n%s", script, part, out)
		}
	}
	return err
}

// want runs a script whose output must have all the parts.
func (s shell) want(t *testing.T, script string, parts ...string) {
	t.Helper()
	if err := s.check(script, parts); err != nil {
		t.Error(err)
	}
}

// await repeats a script until its output has all the parts.
func (s shell) await(t *testing.T, script string, parts ...string) {
	t.Helper()
	await.Poller{Timeout: slowly.Timeout, Interval: 5 * time.Second}.Until(t, "the node", func() error { return s.check(script, parts) })
}
