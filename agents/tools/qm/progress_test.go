package qm

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestACopySaysHowFarItIs imports a disk for some seconds, to a pipe and at a terminal.
func TestACopySaysHowFarItIs(t *testing.T) {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		t.Skip(err)
	}
	p := newPlace(t)
	disk := filepath.Join(t.TempDir(), "disk.raw")
	content := make([]byte, 48<<20)
	_, _ = rand.Read(content) // never fails
	must(t, os.WriteFile(disk, content, 0o600))
	must(t, os.WriteFile(p.Tree.Path("storage.cfg"), fmt.Appendf(nil, "dir: local\n\tpath %s\n\tcontent images\n\tbwlimit clone=12288\n", t.TempDir()), 0o644))

	log := p.qm(t, "disk import 100 "+disk+" local")
	if !regexp.MustCompile(`(?m)^transferred [1-4]?[0-9]\.[0-9] MiB of 48\.0 MiB \([1-9]?[0-9]\.[0-9]{2}%\) in [0-9]+s$`).MatchString(log) ||
		!strings.Contains(log, "\ntransferred 48.0 MiB of 48.0 MiB (100.00%) in ") || strings.Contains(log, "\r") {
		t.Errorf("the log is %q", log)
	}

	master, tty := openTTY(t)
	defer master.Close()
	must(t, unix.IoctlSetWinsize(int(master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 100, Row: 24}))
	shown := make(chan string)
	go func() {
		var text strings.Builder
		piece := make([]byte, 4096)
		for {
			n, err := master.Read(piece) // fails when nobody has the other end
			text.Write(piece[:n])
			if err != nil {
				shown <- text.String()
				return
			}
		}
	}()
	var said strings.Builder
	code := New(p).Run(t.Context(), strings.Fields("disk import 100 "+disk+" local"), nil, tty, &said)
	tty.Close()
	text := <-shown
	if code != 0 || !regexp.MustCompile(`\r\x1b\[K [0-9 ][0-9]% \[=* *\] [0-9.]+ MiB of 48\.0 MiB, [0-9.]+ MiB/s, [0-9]+s left\r`).MatchString(text) ||
		!strings.Contains(text, "successfully imported disk") {
		t.Errorf("exit code %d, %s, the terminal shows %q", code, said.String(), text)
	}
}
