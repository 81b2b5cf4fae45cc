//go:build !amd64

package blocksum

const hasProducts, hasWide = false, false

func products(*[2 * KeySize]byte, *[Block]byte, *[Block + KeySize]byte) {}
