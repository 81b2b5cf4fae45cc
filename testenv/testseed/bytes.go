package testseed

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

// Bytes returns a reader of incompressible bytes that never fails. They depend only on the seed and on the test's name,
// so a test that needs different bytes twice keeps the reader. It is not safe for concurrent use.
func Bytes(tb testing.TB) *rand.ChaCha8 {
	tb.Helper()
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], Rand(tb).Uint64())
	return rand.NewChaCha8(key)
}
