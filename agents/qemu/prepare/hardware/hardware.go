// Package hardware finds the host devices that a guest may use: the CPU, PCI and USB devices, and
// their cluster-wide names in mapping/. It only reads /proc, /sys and the tree.
package hardware

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/qemu/machine/confidential"
)

// Arch is the node's architecture in QEMU's words.
func Arch() string {
	if runtime.GOARCH == "arm64" {
		return "aarch64"
	}
	return "x86_64"
}

// CPUVendor is the maker of the node's CPU, as CPUID has it, or "".
func CPUVendor() string { return ofCPU("vendor_id") }

// AddressBits is how wide the addresses of the node's memory are, 0 if the CPU does
// not say.
func AddressBits() int {
	bits, _, _ := strings.Cut(ofCPU("address sizes"), " ") // 46 bits physical, 48 bits virtual
	n, _ := strconv.Atoi(bits)
	return n
}

// ofCPU is what the kernel says of the first CPU.
func ofCPU(property string) string {
	content, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(content)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == property {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// memoryEncryption is the leaf of CPUID that describes AMD's.
const memoryEncryption = 0x8000001f

// Encryption is what CPU and kernel together can do for the memory of guests.
func Encryption() (e confidential.Encryption) {
	on := func(path string) bool {
		content, err := os.ReadFile(filepath.Join("/sys/module", path))
		return err == nil && slices.Contains([]string{"Y", "1"}, strings.TrimSpace(string(content)))
	}
	e.TDX = on("kvm_intel/parameters/tdx")
	e.SEV = on("kvm_amd/parameters/sev")
	e.ES = on("kvm_amd/parameters/sev_es")
	e.SNP = on("kvm_amd/parameters/sev_snp")
	if e.SEV { // other CPUs lack the leaf
		ebx := cpuidEBX(memoryEncryption)
		e.CBit, e.ReducedBits = int(ebx&0x3f), int(ebx>>6&0x3f)
	}
	return e
}

// Functions lists the functions of a PCI device such as 0000:01:00.
func Functions(address string) (functions []string) {
	found, _ := filepath.Glob("/sys/bus/pci/devices/" + address + ".*") // the pattern has no special characters
	for _, path := range found {
		functions = append(functions, filepath.Base(path))
	}
	return functions
}
