package cmdline

import (
	"slices"
	"testing"

	"etcpve/agents/qemu/machine"
)

func TestCPUModels(t *testing.T) {
	own := map[string]map[string]string{"mine": {"reported-model": "Haswell", "flags": "+avx2;-kvm_pv_unhalt", "phys-bits": "44"}}
	newest := func(int, int) bool { return true }
	old := func(int, int) bool { return false }
	at := func(major, minor, level int) machine.Type {
		return machine.Type{Version: machine.Version{Major: major, Minor: minor}, Level: level}
	}
	const hyperV = "hv_ipi,hv_relaxed,hv_reset,hv_runtime,hv_spinlocks=0x1fff,hv_stimer,hv_synic,hv_time,hv_vapic,hv_vpindex,+kvm_pv_eoi,+kvm_pv_unhalt"
	host := map[string]string{"cputype": "host"}
	for _, c := range []struct {
		name  string
		r     cpuRequest
		want  string
		warns int
	}{
		{"default", cpuRequest{QEMU: old}, "kvm64,+lahf_lm,+sep", 0},
		{"default under KVM", cpuRequest{KVM: true, QEMU: old}, "kvm64,enforce,+kvm_pv_eoi,+kvm_pv_unhalt,+lahf_lm,+sep", 0},
		{"without KVM", cpuRequest{NoKVM: true, QEMU: old}, "qemu64", 0},
		{"level", cpuRequest{Options: map[string]string{"cputype": "x86-64-v2"}, QEMU: old}, "qemu64,+pni,+popcnt,+sse4.1,+sse4.2,+ssse3", 0},
		{"own", cpuRequest{Options: map[string]string{"cputype": "custom-mine", "flags": "+aes"}, Models: own, KVM: true, QEMU: old},
			"Haswell,+aes,+avx2,enforce,+kvm_pv_eoi,-kvm_pv_unhalt,vendor=GenuineIntel,phys-bits=44", 1},
		{"hidden", cpuRequest{Options: map[string]string{"cputype": "EPYC", "hidden": "1"}, KVM: true, QEMU: old}, "EPYC,enforce,kvm=off,+kvm_pv_eoi,+kvm_pv_unhalt,vendor=AuthenticAMD", 0},
		{"nested, AMD", cpuRequest{Options: map[string]string{"cputype": "host", "flags": "+nested-virt"}, KVM: true, Vendor: "AuthenticAMD", QEMU: old},
			"host,+kvm_pv_eoi,+kvm_pv_unhalt,+svm", 0},
		{"card of the node", cpuRequest{Options: map[string]string{"cputype": "host"}, KVM: true, GPU: true, Windows: 10, QEMU: old},
			"host,hv_ipi,hv_relaxed,hv_reset,hv_runtime,hv_spinlocks=0x1fff,hv_stimer,hv_synic,hv_time,hv_vapic,hv_vendor_id=proxmox,hv_vpindex,kvm=off,+kvm_pv_eoi,+kvm_pv_unhalt", 0},
		{"card of the node, not hidden", cpuRequest{Options: map[string]string{"cputype": "host", "hidden": "0"}, KVM: true, GPU: true, QEMU: old}, "host,+kvm_pv_eoi,+kvm_pv_unhalt", 0},
		{"Vista", cpuRequest{Options: map[string]string{"cputype": "kvm32"}, KVM: true, Windows: 6, QEMU: old},
			"kvm32,enforce,hv_reset,hv_runtime,hv_spinlocks=0x1fff,hv_time,hv_vapic,hv_vpindex,+kvm_pv_eoi,+kvm_pv_unhalt,+sep", 0},
		{"Windows 7 on UEFI", cpuRequest{KVM: true, Windows: 7, UEFI: true, QEMU: old}, "kvm64,enforce,+kvm_pv_eoi,+kvm_pv_unhalt,+lahf_lm,+sep", 0},
		{"Opteron", cpuRequest{Options: map[string]string{"cputype": "Opteron_G3"}, QEMU: old}, "Opteron_G3,-rdtscp", 0},
		{"a client that never was", cpuRequest{Options: map[string]string{"cputype": "Icelake-Client-noTSX"}, QEMU: old}, "Icelake-Server-noTSX", 0},
		{"host bits", cpuRequest{Options: map[string]string{"cputype": "host", "phys-bits": "host", "guest-phys-bits": "40"}, KVM: true, QEMU: newest, Machine: at(11, 0, 0)},
			"host,+kvm_pv_eoi,+kvm_pv_unhalt,host-phys-bits=true,guest-phys-bits=40", 0},
		{"Windows 11 on Intel", cpuRequest{Options: host, KVM: true, Windows: 11, Vendor: "GenuineIntel", QEMU: newest, Machine: at(11, 0, 2)}, "host,-cet-ibt,-cet-ss,hv_evmcs," + hyperV, 0},
		{"Windows 10 on an older machine", cpuRequest{Options: host, KVM: true, Windows: 10, QEMU: newest, Machine: at(10, 1, 0)}, "host," + hyperV + ",-vmx-mbec", 0},
		{"legacy Windows 11", cpuRequest{Options: host, KVM: true, Windows: 11, Vendor: "GenuineIntel", QEMU: newest, Machine: at(11, 1, 0), Legacy: true},
			"host,-cet-ibt,-cet-ss," + hyperV + ",-vmx-mbec", 0},
		{"bits too new", cpuRequest{Options: map[string]string{"guest-phys-bits": "40"}, QEMU: old}, "kvm64,+lahf_lm,+sep", 1},
		{"bits too many", cpuRequest{Options: map[string]string{"cputype": "pentium3", "phys-bits": "40"}, QEMU: old}, "pentium3", 1},
		{"aarch64", cpuRequest{ARM: true, QEMU: old}, "max", 0},
		{"aarch64 under KVM", cpuRequest{ARM: true, KVM: true, Options: map[string]string{"flags": "-sve"}, QEMU: old}, "host,sve=off", 0},
	} {
		got, err := cpuOptionOf(c.r)
		if err != nil || got.String() != c.want || len(got.Warnings) != c.warns {
			t.Errorf("%s: %s, %q, %v\nwant %s", c.name, got, got.Warnings, err, c.want)
		}
	}
	if _, err := cpuOptionOf(cpuRequest{Options: map[string]string{"cputype": "custom-none"}, QEMU: old}); err == nil {
		t.Error("a model that is not defined was taken")
	}
	for name := range cpuLevels {
		if slices.Contains(narrow, cpuLevels[name].base) {
			t.Errorf("%s stands on a 32-bit model", name)
		}
	}
}
