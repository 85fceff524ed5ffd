//go:build !amd64

package hardware

// cpuidEBX returns 0: only x86 has the instruction CPUID.
func cpuidEBX(uint32) uint32 { return 0 }
