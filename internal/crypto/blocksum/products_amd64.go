package blocksum

import "golang.org/x/sys/cpu"

// hasProducts says whether the processor can multiply 32 bytes at once without carries (VPCLMULQDQ).
var hasProducts = cpu.X86.HasAVX2 && features7()&(1<<10) != 0

// features7 returns ECX of CPUID's leaf 7.
func features7() uint32

// products adds the products of a block up, once with the key from its beginning on and once from its 17th byte on.
//
//go:noescape
func products(sums *[2 * KeySize]byte, block *[Block]byte, key *[Block + KeySize]byte)
