package inside

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/fixtures/system"
)

func TestTheHelperIsBuiltOnceWhenItIsMissing(t *testing.T) {
	system.Test(t)
	if os.Getuid() != 0 {
		t.Skip("packs an initrd from the machine's kernel, which needs root")
	}
	g := New(filepath.Join(t.TempDir(), "guest"))
	defer g.Close()
	g.builder = "/nowhere/make-initrd"
	if _, _, err := g.bootFiles(); err == nil || !strings.Contains(err.Error(), "make-initrd") {
		t.Errorf("without the script: got %v, want an error that names it", err)
	}
	for _, g.builder = range []string{"../../../../contrib/guest/make-initrd", "/nowhere/make-initrd"} {
		kernel, initrd, err := g.bootFiles()
		if err != nil {
			t.Fatalf("with %s: %v", g.builder, err)
		}
		for _, path := range []string{kernel, initrd} {
			if info, err := os.Stat(path); err != nil || info.Size() == 0 {
				t.Errorf("with %s: %s is missing or empty: %v", g.builder, path, err)
			}
		}
	}
}

func TestTheHelperUsesKVMWhereVMsDo(t *testing.T) {
	g := New("")
	g.root = t.TempDir()
	expect := func(when, want string) {
		t.Helper()
		if args, devices := g.accelerator(t.Context()); strings.Join(append(args, devices...), " ") != want {
			t.Errorf("%s: got %q and the devices %q, want %q", when, args, devices, want)
		}
	}
	expect("without /dev/kvm", "-accel tcg")
	if err := errors.Join(os.MkdirAll(g.root+"/sys/module/kvm_amd", 0o755), os.Mkdir(g.root+"/dev", 0o755), os.WriteFile(g.root+"/dev/kvm", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	expect("with AMD's driver", "-accel kvm -cpu host /dev/kvm")
	g.NoKVM = true
	expect("with --no-kvm", "-accel tcg")
}
