// Package blocksum computes keyed 128-bit sums of memory and file blocks. Two different blocks collide with a
// probability below 2^-119, provided their author knows neither the key nor any sum.
//
// On CPUs with fast carry-less multiplication, 4 KiB blocks use a faster method. Each 16 bytes are added to 16 bytes of
// key, and the two halves are multiplied without carries. The 128-bit sum of the products collides with probability
// 2^-64. A second sum, with the key shifted by 16 bytes, lowers that to 2^-128. GMAC then reduces the 32 bytes to 16.
// All other input uses GMAC alone, at a half to a quarter of the speed.
//
// Start with Summer.
package blocksum

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"sync"
)

const (
	// Block is the size of the blocks that are summed fast.
	Block   = 4 << 10
	KeySize = 16
)

// Sum is the keyed sum of a block.
type Sum [16]byte

// Kind is a way to compute sums. Sums of two kinds cannot be compared.
type Kind byte

// The kinds.
const (
	GMAC     Kind = 1
	Products Kind = 2
)

// Best returns the fastest kind that this machine can compute.
func Best() Kind {
	if hasProducts {
		return Products
	}
	return GMAC
}

// Common returns the fastest kind that every release can compute on a machine like this one.
func Common() Kind {
	if hasWide {
		return Products
	}
	return GMAC
}

// Summer computes sums under one key. It is safe for concurrent use.
type Summer struct {
	kind Kind
	mac  cipher.AEAD
	key  [Block + KeySize]byte // of Products
}

// New returns a Summer, or nil if this machine does not support the kind.
func New(kind Kind, key [KeySize]byte) *Summer {
	if kind != GMAC && (kind != Products || !hasProducts) {
		return nil
	}
	s := &Summer{kind: kind}
	block, _ := aes.NewCipher(key[:]) // cannot fail: 16 bytes is a valid key size
	s.mac, _ = cipher.NewGCM(block)   // cannot fail for AES
	cipher.NewCTR(block, stretching[:]).XORKeyStream(s.key[:], s.key[:])
	return s
}

// NewKey returns a random key.
func NewKey() (key [KeySize]byte) {
	rand.Read(key[:]) // never fails
	return key
}

// Each use of the key encrypts different AES blocks. GCM encrypts its nonce followed by a counter, and so does key
// stretching.
var (
	wholeNonce    = [12]byte{0: 1}
	productsNonce = [12]byte{0: 2}
	stretching    = [16]byte{0: 3}
)

// scratch holds what is passed to the cipher. Local variables would be allocated for each block.
type scratch struct {
	both [2 * KeySize]byte
	sum  Sum
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// Sum returns the sum of a block of any size.
func (s *Summer) Sum(block []byte) Sum {
	t := scratches.Get().(*scratch)
	defer scratches.Put(t)
	if s.kind == Products && len(block) == Block {
		products(&t.both, (*[Block]byte)(block), &s.key)
		s.mac.Seal(t.sum[:0], productsNonce[:], nil, t.both[:])
	} else {
		s.mac.Seal(t.sum[:0], wholeNonce[:], nil, block)
	}
	return t.sum
}
