//go:build !amd64

package blocksum

const hasProducts = false

func products(*[2 * KeySize]byte, *[Block]byte, *[Block + KeySize]byte) {}
