package power

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/layout"
)

// TestAGuestThatHAIgnoresStartsWithItsNode: nobody else would start it.
func TestAGuestThatHAIgnoresStartsWithItsNode(t *testing.T) {
	tree := t.TempDir()
	for path, content := range map[string]string{
		"ha/resources.cfg":              "\ufeffvm: 100\n\tstate ignored\n\nvm: 101\n\tstate stopped\n",
		"nodes/n1/qemu-server/100.conf": "onboot: Yes\n",
		"nodes/n1/qemu-server/101.conf": "onboot: 1\n",
		"datacenter.cfg":                "\ufeffrestore-power: On\r\n",
	} {
		path = filepath.Join(tree, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b := Boot{Tree: tree, Node: "n1", Kind: layout.QEMU, Kinds: []layout.Kind{layout.QEMU}}
	all, err := b.starters()
	if err != nil || len(all) != 1 || all[0].Config.VMID != 100 || !StartsAtBoot(all[0].Config) {
		t.Errorf("%+v, %v; want guest 100 alone", all, err)
	}
	if !b.restorePower() {
		t.Error("restore-power was not read")
	}
}

func TestBootWaitsForTheDelayOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Boot{Tree: t.TempDir(), Node: "n1", Began: time.Now()}
		node := filepath.Join(b.Tree, "nodes/n1")
		err := errors.Join(os.MkdirAll(node, 0o755), os.WriteFile(node+"/config", []byte("startall-onboot-delay: 30\n"), 0o600), b.writePowers(t.Context()))
		if waited := time.Since(b.Began); err != nil || waited != 30*time.Second {
			t.Errorf("waited %s, %v", waited, err)
		}
	})
}

// The rolling update ends the drain while the node still waits for its delay.
func TestADrainedNodeStartsNoGuestThatWasOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, isDrained := range []bool{true, false} {
			b := newBoot(t, map[string]string{"100": "onboot: 1\n"})
			record := maintenance.RecordPath("n1")
			must(t, errors.Join(writeTree(b, "nodes/n1/config", "startall-onboot-delay: 30\n"), writeTree(b, record, string(maintenance.Record{Draining: isDrained}.Encode()))))
			time.AfterFunc(time.Second, func() { must(t, writeTree(b, record, "")) })
			b.Run(t.Context(), func(uint32) error { return nil })
			if got, err := b.Asks(100); (got == Running) == isDrained || err != nil {
				t.Errorf("drained %t: the guest is to be %q, %v", isDrained, got, err)
			}
		}
	})
}

func TestADamagedBootIDStopsNoGuest(t *testing.T) {
	for _, damage := range []string{"", "\x00\x00\x00\x00"} {
		b := newBoot(t, map[string]string{"100": "name: running\n"})
		must(t, errors.Join(Write(b.Tree, 100, Running), os.WriteFile(b.File, []byte(damage), 0o600)))
		b.Began = time.Now().Add(time.Minute)
		b.Run(t.Context(), func(uint32) error { return nil })
		if got, err := b.Asks(100); got != Running || err != nil || !b.bootDone() {
			t.Errorf("after %q: got %q, %v, file rewritten: %t; want running", damage, got, err, b.bootDone())
		}
	}
}
