package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
)

func TestHookscriptIsToldEveryPhaseAndCanRefuse(t *testing.T) {
	n := newNode(t)
	n.write("storage.cfg", "dir: local\n\tpath "+n.images+"\n\tcontent images,iso,snippets\n")
	script, log := filepath.Join(n.images, "snippets/hook"), filepath.Join(n.images, "phases")
	n.must(os.MkdirAll(filepath.Dir(script), 0o755))
	n.must(os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\necho $1 $2 >> %s\ntest ! -e %s.$2\n", log, script), 0o755))
	phases := func() string {
		content, _ := os.ReadFile(log)
		return strings.ReplaceAll(strings.TrimSpace(string(content)), "\n", ", ")
	}
	n.must(os.WriteFile(script+".pre-start", nil, 0o644))
	n.conf(append(small, "startup: down=0", "hookscript: local:snippets/hook")...)
	n.power(power.Running)
	n.begin()
	n.await("the refusal", func() bool { return strings.Contains(n.status("error"), "hookscript: pre-start:") })
	if n.status("guest") != "stopped" {
		t.Errorf("the guest is %s", n.status("guest"))
	}
	n.power(power.Stopped) // or another attempt may write to the log while that is removed
	n.settled()
	n.must(os.Remove(script + ".pre-start"))
	n.must(os.Remove(log))
	n.power(power.Running)
	n.awaitStatus("guest", "running")
	n.must(os.WriteFile(script+".pre-stop", nil, 0o644)) // which must not matter
	n.power(power.Stopped)
	n.awaitStatus("guest", "stopped")
	if got, want := phases(), "100 pre-start, 100 post-start, 100 pre-stop, 100 post-stop"; got != want {
		t.Errorf("phases %s, want %s", got, want)
	}
}

// TestEditWhileStartingIsKept has the hookscript save the file of a VM whose changes
// waited for this start.
func TestEditWhileStartingIsKept(t *testing.T) {
	n := newNode(t)
	conf := n.tree.Path("nodes/n1/qemu-server/100.conf")
	n.must(os.MkdirAll(filepath.Join(n.images, "snippets"), 0o755))
	n.write("storage.cfg", "dir: local\n\tpath "+n.images+"\n\tcontent images,iso,snippets\n")
	script := "#!/bin/sh\n[ \"$2\" = pre-start ] && sed -i 's/^name: old/name: edited/' " + conf + "\nexit 0\n"
	n.must(os.WriteFile(filepath.Join(n.images, "snippets/h.sh"), []byte(script), 0o755))
	n.conf("hookscript: local:snippets/h.sh", "memory: 64", "name: old", "tablet: 0", "vga: none", "", "[PENDING]", "cores: 2")
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	text, err := os.ReadFile(conf)
	if want := "cores: 2\nhookscript: local:snippets/h.sh\nmemory: 64\nname: edited\ntablet: 0\nvga: none\n"; err != nil || strings.TrimSpace(string(text))+"\n" != want {
		t.Errorf("%q, %v; want %q", text, err, want)
	}
}
