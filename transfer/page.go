package transfer

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"unsafe"
)

const (
	// PageSize is the only page size drover moves.
	PageSize = 4096
	// MaxRun is how many pages one call and one map entry may cover.
	MaxRun = 256
)

// Space identifies an address space of a tree: a process or a piece of shared memory. Only the caller interprets the
// numbers.
type Space struct {
	Kind uint8
	ID   uint64
}

const spaceSize = 1 + 8

func (s Space) encode() []byte { return binary.LittleEndian.AppendUint64([]byte{s.Kind}, s.ID) }

// decodeSpace reads the first spaceSize bytes.
func decodeSpace(b []byte) Space { return Space{b[0], binary.LittleEndian.Uint64(b[1:])} }

func (s Space) String() string { return fmt.Sprintf("%d/%d", s.Kind, s.ID) }

// Digest identifies a page's content within one stream. It is a 128-bit GMAC (NIST SP 800-38D) with a random key that
// the sender picks for the stream. It costs a third of SHA-256, which matters because pages are digested during the
// blackout.
//
// A program cannot provoke a collision, because it cannot know the key. Two pages that do not depend on the key collide
// with a probability below 2^-119 (GHASH is almost universal: blocks per page / 2^128). All pages use the same nonce.
// That leaks information only to the two workers, which have the pages anyway.
type Digest [16]byte

// zeros is a run of MaxRun zero pages. A zero page is slot 0 in every store and is never hashed.
var (
	zeros      [MaxRun * PageSize]byte
	zeroDigest Digest
)

// keySize is the size of a stream's digest key, for AES-128.
const keySize = 16

// digester computes pages' digests. It is safe for concurrent use.
type digester struct {
	mac   cipher.AEAD
	nonce []byte
}

// newKey returns a random digest key.
func newKey() []byte {
	key := make([]byte, keySize)
	rand.Read(key) // never fails (crypto/rand)
	return key
}

func newDigester(key []byte) (*digester, error) {
	if len(key) != keySize {
		return nil, protocol("invalid digest key length of %d bytes", len(key))
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	mac, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &digester{mac, make([]byte, mac.NonceSize())}, nil
}

// of returns a page's digest: the GCM tag with the page as additional data.
func (d *digester) of(page []byte) (sum Digest) {
	d.mac.Seal(sum[:0], d.nonce, nil, page)
	return sum
}

// ofAll returns the digest of a list of digests, so that a batch needs only one on the wire.
func (d *digester) ofAll(sums []Digest) Digest {
	return d.of(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(sums))), len(sums)*len(Digest{})))
}

// appendOf appends a page's digest to sums. Unlike of, it allocates nothing if sums has room.
func (d *digester) appendOf(sums []Digest, page []byte) []Digest {
	sums = append(sums, Digest{})
	d.mac.Seal(sums[len(sums)-1][:0], d.nonce, nil, page)
	return sums
}

// isZero reports whether a page has only zeros.
func isZero(page []byte) bool { return bytes.Equal(page, zeros[:PageSize]) }

// page returns a page's digest, or zeroDigest for a zero page without hashing it.
func (d *digester) page(page []byte) Digest {
	if isZero(page) {
		return zeroDigest
	}
	return d.of(page)
}
