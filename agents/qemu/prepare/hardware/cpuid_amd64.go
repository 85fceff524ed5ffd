package hardware

// cpuidEBX returns the register EBX of a CPUID leaf. The instruction needs no privilege, whereas
// /dev/cpu/0/cpuid needs a kernel module and a device that the agents' unit may not open.
func cpuidEBX(leaf uint32) uint32
