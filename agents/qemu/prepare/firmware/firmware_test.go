package firmware

import (
	"os"
	"path/filepath"
	"testing"
)

func TestBuilds(t *testing.T) {
	for _, c := range []struct {
		guest Guest
		want  Build
	}{
		{Guest{}, Build{Code: "/s/OVMF/OVMF_CODE.fd", Vars: "/s/OVMF/OVMF_VARS.fd", Size: 131072}},
		{Guest{Large: true}, Build{Code: "/s/OVMF/OVMF_CODE_4M.fd", Vars: "/s/OVMF/OVMF_VARS_4M.fd", Size: 540672}},
		{Guest{Large: true, Keys: true}, Build{Code: "/s/OVMF/OVMF_CODE_4M.fd", Vars: "/s/OVMF/OVMF_VARS_4M.ms.fd", Size: 540672}},
		{Guest{Large: true, Keys: true, Q35: true}, Build{Code: "/s/OVMF/OVMF_CODE_4M.secboot.fd", Vars: "/s/OVMF/OVMF_VARS_4M.ms.fd", Size: 540672}},
		{Guest{Large: true, Q35: true}, Build{Code: "/s/OVMF/OVMF_CODE_4M.secboot.fd", Vars: "/s/OVMF/OVMF_VARS_4M.fd", Size: 540672}},
		{Guest{ARM: true, Keys: true}, Build{Code: "/s/AAVMF/AAVMF_CODE.fd", Vars: "/s/AAVMF/AAVMF_VARS.ms.fd", Size: 67108864}},
		{Guest{Confidential: "es", Large: true}, Build{Code: "/s/OVMF/OVMF_CODE_4M.fd", Vars: "/s/OVMF/OVMF_VARS_4M.fd", Size: 540672}},
		{Guest{Confidential: "snp"}, Build{Whole: "/s/ovmf/OVMF.amdsev.fd"}},
		{Guest{Confidential: "tdx"}, Build{Whole: "/s/ovmf/OVMF.inteltdx.ms.fd"}},
	} {
		s := Set{Dir: "/s/OVMF", Files: []string{"../ovmf/OVMF.amdsev.fd", "../ovmf/OVMF.inteltdx.ms.fd"}}
		if got, err := s.Choose(c.guest); err != nil || got != c.want {
			t.Errorf("%+v: %+v, %v; want %+v", c.guest, got, err, c.want)
		}
	}
}

func TestInstalledFirmwareOfProxmoxIsUsed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), filepath.Base(ProxmoxDir))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if s := preferred(Installed(dir), Dir); s.Dir != Dir || s.BootsFrom("pvscsi") {
		t.Errorf("with an empty directory: got %+v, want Debian's firmware", s)
	}
	for _, name := range []string{"OVMF_CODE_4M.fd", "OVMF_SEV_4M.fd", "OVMF_TDX_4M.ms.fd", "AAVMF_CODE.fd"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := preferred(Installed(dir), Dir)
	for guest, want := range map[Guest]string{
		{Large: true}: "OVMF_CODE_4M.fd", {Confidential: "snp"}: "OVMF_SEV_4M.fd", {Confidential: "tdx"}: "OVMF_TDX_4M.ms.fd", {ARM: true}: "AAVMF_CODE.fd",
	} {
		if got, err := s.Choose(guest); err != nil || got.Code+got.Whole != filepath.Join(dir, want) {
			t.Errorf("%+v: got %+v, %v; want %s", guest, got, err, want)
		}
	}
}
