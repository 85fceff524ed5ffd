package firmware

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/agents/qemu/prepare/firmware/varstore"
	"etcpve/agents/qemu/prepare/unpacked"
	"etcpve/fixtures/ovmf"
)

func TestFillTakesTheTemplateOnlyForABlankStore(t *testing.T) {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	template := filepath.Join(dir, "vars.fd")
	content := bytes.Repeat([]byte("variables "), 13107)
	if err := os.WriteFile(template, content, 0o600); err != nil {
		t.Fatal(err)
	}
	image := func(format, from string) blockdev.Volume {
		v := blockdev.Volume{Path: filepath.Join(dir, "store."+format), Format: format}
		os.Remove(v.Path)
		argv := []string{"qemu-img", "create", "-q", "-f", format, v.Path, "256K"}
		if from != "" {
			argv = []string{"qemu-img", "convert", "-f", "raw", "-O", format, from, v.Path}
		}
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return v
	}
	used := filepath.Join(dir, "used")
	if err := os.WriteFile(used, append([]byte("mine"), make([]byte, 256<<10)...), 0o600); err != nil {
		t.Fatal(err)
	}
	begins := func(v blockdev.Volume, want []byte) bool {
		out := filepath.Join(dir, "out")
		if text, err := exec.Command("qemu-img", "convert", "-f", v.Format, "-O", "raw", v.Path, out).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		got, err := os.ReadFile(out)
		return err == nil && bytes.HasPrefix(got, want)
	}
	fill := func(v blockdev.Volume) {
		t.Helper()
		if warning, err := (Template{Path: template}).Fill(t.Context(), Disk{Volume: v, Run: host.System{}, Scratch: dir}); err != nil || warning != "" {
			t.Fatal(warning, err)
		}
	}
	served := image("raw", "") // as Ceph and iSCSI have it
	fill(blockdev.Volume{Format: "raw", Protocol: map[string]any{"driver": "file", "filename": served.Path}})
	if !begins(served, content) {
		t.Error("a store that QEMU reaches by itself was not filled")
	}
	for _, format := range []string{"raw", "qcow2"} {
		v := image(format, "")
		fill(v)
		if !begins(v, content) {
			t.Errorf("%s: a blank store was not filled", format)
		}
		v = image(format, used)
		fill(v)
		if !begins(v, []byte("mine\x00")) {
			t.Errorf("%s: a store in use was overwritten", format)
		}
	}
	fresh := blockdev.Volume{Path: filepath.Join(dir, "fresh"), Format: "raw"}
	fill(fresh)
	if !begins(fresh, content) {
		t.Error("a file that was not there was not made")
	}
}

// TestNewStoreHasTheCertificatesAskedFor fills stores of both kinds.
func TestNewStoreHasTheCertificatesAskedFor(t *testing.T) {
	for _, need := range []string{"/usr/share/OVMF/OVMF_VARS_4M.ms.fd", unpacked.Root + "/usr/lib/shim/shimx64.efi.signed"} {
		if _, err := os.Stat(need); err != nil {
			t.Skip(err)
		}
	}
	if vars, err := os.ReadFile("/usr/share/OVMF/OVMF_VARS_4M.ms.fd"); err != nil || bytes.Contains(vars, []byte("UEFI CA 2023")) {
		t.Skip("the template has the certificates already", err)
	}
	dir := t.TempDir()
	for _, c := range []struct {
		template, cert string
		has, warns     bool
	}{
		{"OVMF_VARS_4M.ms.fd", "", false, false},
		{"OVMF_VARS_4M.ms.fd", "2023", true, false},
		{"OVMF_VARS_4M.fd", "2023", false, true},
	} {
		for _, format := range []string{"raw", "qcow2"} {
			v := blockdev.Volume{Path: filepath.Join(dir, "store."+format), Format: format}
			if out, err := exec.Command("qemu-img", "create", "-q", "-f", format, v.Path, "528K").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			warning, err := Template{Path: "/usr/share/OVMF/" + c.template, MSCert: c.cert, SecureBoot: true}.Fill(t.Context(), Disk{Volume: v, Run: host.System{}, Scratch: dir})
			if err != nil || (warning != "") != c.warns {
				t.Errorf("%+v: warning %q, %v", c, warning, err)
			}
			content, err := os.ReadFile(v.Path)
			if err != nil || bytes.Contains(content, []byte("Microsoft UEFI CA 2023")) != c.has {
				t.Errorf("%+v: the certificate is there: %v; %v", c, !c.has, err)
			}
		}
	}
}

func TestAUsedStoreIsConvertedOrChecked(t *testing.T) {
	for _, c := range []struct {
		disk, template string
		resumes        bool
		want           string // in the warning or error
		size           int
	}{
		{disk: "OVMF_VARS.ms.fd", template: "OVMF_VARS_4M.fd", want: "on this node<nil>", size: large},
		{disk: "OVMF_VARS.fd", template: "OVMF_VARS_4M.ms.fd", want: "on this node; Secure Boot is off, because the EFI disk has no keys", size: large},
		{disk: "OVMF_VARS.ms.fd", template: "OVMF_VARS_4M.fd", resumes: true, want: "said <nil>", size: small},
		{disk: "OVMF_VARS_4M.ms.fd", template: "OVMF_VARS_4M.ms.fd", want: "said <nil>", size: large},
		{disk: "OVMF_VARS_4M.ms.fd", template: "OVMF_VARS.fd", want: "the 2 MB firmware would erase: add efitype=4m", size: large},
	} {
		t.Run(c.disk+" with "+c.template, func(t *testing.T) {
			dir := t.TempDir()
			before := ovmf.Read(t, filepath.Join(Dir, c.disk))
			ovmf.Read(t, filepath.Join(Dir, c.template))
			d := Disk{Volume: blockdev.Volume{Path: filepath.Join(dir, "disk"), Format: "raw"}, Original: filepath.Join(dir, "kept/100")}
			if err := os.WriteFile(d.Path, before, 0o600); err != nil {
				t.Fatal(err)
			}
			warning, err := Template{Path: filepath.Join(Dir, c.template), SecureBoot: true, Resumes: c.resumes}.Fill(t.Context(), d)
			after, _ := os.ReadFile(d.Path)
			if got := fmt.Sprintf("said %s%v", warning, err); !strings.Contains(got, c.want) || len(after) != c.size {
				t.Errorf("%+v: %s, and the disk has %d bytes", c, got, len(after))
			}
			if kept, _ := filepath.Glob(d.Original + "-*.fd"); len(kept) > 0 {
				after, _ = os.ReadFile(kept[0])
			}
			if !bytes.Equal(after, before) {
				t.Errorf("%+v: the original is lost", c)
			}
		})
	}
}

func TestSecureBootThatTheGuestSwitchedOffIsAWarning(t *testing.T) {
	image, err := os.ReadFile(filepath.Join(Dir, "OVMF_VARS_4M.ms.fd"))
	if err != nil {
		t.Skip(err)
	}
	s, err := varstore.Open(image)
	if err == nil {
		err = s.Set(varstore.SecureBootSetting, "SecureBootEnable", []byte{0})
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := (Template{SecureBoot: true}).checkSecureBoot(s.Image()), "Secure Boot is switched off in the firmware's setup menu"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyAStoreThatTrustsMicrosoftNeedsItsNewCertificates(t *testing.T) {
	template := Template{SecureBoot: true, MSCert: "2023k"}
	for name, isMicrosofts := range map[string]bool{"OVMF_VARS_4M.ms.fd": true, "OVMF_VARS_4M.snakeoil.fd": false} {
		image := ovmf.Read(t, filepath.Join(Dir, name))
		want := isMicrosofts && !bytes.Contains(image, []byte("KEK 2K CA 2023"))
		if got := template.checkSecureBoot(image); strings.Contains(got, "qm enroll-efi-keys") != want {
			t.Errorf("%s: got the warning %q, want one: %t", name, got, want)
		}
	}
}
