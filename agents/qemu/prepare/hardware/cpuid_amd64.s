#include "textflag.h"

// func cpuidEBX(leaf uint32) uint32
TEXT ·cpuidEBX(SB), NOSPLIT, $0-12
	MOVL leaf+0(FP), AX
	XORL CX, CX
	CPUID
	MOVL BX, ret+8(FP)
	RET
