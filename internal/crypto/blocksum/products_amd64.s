#include "textflag.h"

// func features7() uint32
TEXT ·features7(SB), NOSPLIT, $0-4
	MOVL $7, AX
	XORL CX, CX
	CPUID
	MOVL CX, ret+0(FP)
	RET

// func wideProducts(sums *[32]byte, block *[4096]byte, key *[4112]byte)
//
// A round takes 128 bytes of the block: Y4, Y6, Y8 and Y10 with the key's bytes at the same place, Y5, Y7, Y9 and Y11 with those 16 further on.
// VPCLMULQDQ $0x10 multiplies the lower half of each 16 bytes by the upper.
TEXT ·wideProducts(SB), NOSPLIT, $0-24
	MOVQ sums+0(FP), DI
	MOVQ block+8(FP), SI
	MOVQ key+16(FP), DX
	VPXOR Y0, Y0, Y0
	VPXOR Y1, Y1, Y1
	VPXOR Y2, Y2, Y2
	VPXOR Y3, Y3, Y3
	MOVQ $32, CX

loop:
	VMOVDQU (SI), Y4
	VMOVDQU 32(SI), Y6
	VMOVDQU 64(SI), Y8
	VMOVDQU 96(SI), Y10
	VPXOR 16(DX), Y4, Y5
	VPXOR (DX), Y4, Y4
	VPXOR 48(DX), Y6, Y7
	VPXOR 32(DX), Y6, Y6
	VPXOR 80(DX), Y8, Y9
	VPXOR 64(DX), Y8, Y8
	VPXOR 112(DX), Y10, Y11
	VPXOR 96(DX), Y10, Y10
	VPCLMULQDQ $0x10, Y4, Y4, Y4
	VPCLMULQDQ $0x10, Y5, Y5, Y5
	VPCLMULQDQ $0x10, Y6, Y6, Y6
	VPCLMULQDQ $0x10, Y7, Y7, Y7
	VPCLMULQDQ $0x10, Y8, Y8, Y8
	VPCLMULQDQ $0x10, Y9, Y9, Y9
	VPCLMULQDQ $0x10, Y10, Y10, Y10
	VPCLMULQDQ $0x10, Y11, Y11, Y11
	VPXOR Y4, Y0, Y0
	VPXOR Y5, Y1, Y1
	VPXOR Y6, Y2, Y2
	VPXOR Y7, Y3, Y3
	VPXOR Y8, Y0, Y0
	VPXOR Y9, Y1, Y1
	VPXOR Y10, Y2, Y2
	VPXOR Y11, Y3, Y3
	ADDQ $128, SI
	ADDQ $128, DX
	DECQ CX
	JNZ loop

	VPXOR Y2, Y0, Y0
	VPXOR Y3, Y1, Y1
	VEXTRACTI128 $1, Y0, X2
	VEXTRACTI128 $1, Y1, X3
	VPXOR X2, X0, X0
	VPXOR X3, X1, X1
	VMOVDQU X0, (DI)
	VMOVDQU X1, 16(DI)
	VZEROUPPER
	RET

// PRODUCTS adds the two products of 16 bytes to X0 and X1. key holds the key's bytes at the same place, and next gets those 16 further on.
#define PRODUCTS(at, key, next) \
	VMOVDQU (at+16)(DX), next \
	VPXOR at(SI), key, X4 \
	VPXOR at(SI), next, X5 \
	VPCLMULQDQ $0x10, X4, X4, X4 \
	VPCLMULQDQ $0x10, X5, X5, X5 \
	VPXOR X4, X0, X0 \
	VPXOR X5, X1, X1

// func narrowProducts(sums *[32]byte, block *[4096]byte, key *[4112]byte)
//
// The processor's own prefetching stops at the end of a page, and the next page is usually summed next. A prefetch never faults.
TEXT ·narrowProducts(SB), NOSPLIT, $0-24
	MOVQ sums+0(FP), DI
	MOVQ block+8(FP), SI
	MOVQ key+16(FP), DX
	VPXOR X0, X0, X0
	VPXOR X1, X1, X1
	VMOVDQU (DX), X2
	MOVQ $64, CX

loop:
	PREFETCHT0 2048(SI)
	PRODUCTS(0, X2, X3)
	PRODUCTS(16, X3, X2)
	PRODUCTS(32, X2, X3)
	PRODUCTS(48, X3, X2)
	ADDQ $64, SI
	ADDQ $64, DX
	DECQ CX
	JNZ loop

	VMOVDQU X0, (DI)
	VMOVDQU X1, 16(DI)
	RET
