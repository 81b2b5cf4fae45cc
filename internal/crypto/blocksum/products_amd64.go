package blocksum

import "golang.org/x/sys/cpu"

// hasProducts says whether the processor can multiply without carries.
var hasProducts = cpu.X86.HasAVX && cpu.X86.HasPCLMULQDQ

// hasWide says whether the processor can multiply 32 bytes at once without carries (VPCLMULQDQ).
var hasWide = hasProducts && cpu.X86.HasAVX2 && features7()&(1<<10) != 0

// features7 returns ECX of CPUID's leaf 7.
func features7() uint32

// products adds the products of a block up, once with the key from its beginning on and once from its 17th byte on.
func products(sums *[2 * KeySize]byte, block *[Block]byte, key *[Block + KeySize]byte) {
	if hasWide {
		wideProducts(sums, block, key)
	} else {
		narrowProducts(sums, block, key)
	}
}

//go:noescape
func wideProducts(sums *[2 * KeySize]byte, block *[Block]byte, key *[Block + KeySize]byte)

//go:noescape
func narrowProducts(sums *[2 * KeySize]byte, block *[Block]byte, key *[Block + KeySize]byte)
