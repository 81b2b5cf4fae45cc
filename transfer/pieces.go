package transfer

import (
	"encoding/binary"
	"hash/maphash"
)

const (
	// pieceSize is the unit for comparing and patching pages. Smaller pieces save more traffic but need more memory
	// (see Patches in doc.go).
	pieceSize  = 512
	pagePieces = PageSize / pieceSize
	// patchMost is the maximum number of changed pieces in a patch. A page with more is sent whole.
	patchMost = 6
)

// pieceSums holds a hash of each piece of a page. The seed is random for each stream, so a program cannot provoke
// collisions. The target detects a collision when it verifies the patched page's digest.
type pieceSums [pagePieces]pieceSum

// pieceSum has 48 bits, so that a page costs 48 bytes. One change in 2^48 is missed, which fails the stream.
type pieceSum [6]byte

func sumPieces(seed maphash.Seed, page []byte) (sums pieceSums) {
	for n := range sums {
		h := maphash.Bytes(seed, page[n*pieceSize:(n+1)*pieceSize])
		binary.LittleEndian.PutUint32(sums[n][:], uint32(h))
		binary.LittleEndian.PutUint16(sums[n][4:], uint16(h>>32))
	}
	return sums
}

// differ returns a mask of the pieces that differ. Bit n stands for the piece at n*pieceSize.
func (s *pieceSums) differ(other *pieceSums) (mask uint8) {
	for n := range s {
		if s[n] != other[n] {
			mask |= 1 << n
		}
	}
	return mask
}
