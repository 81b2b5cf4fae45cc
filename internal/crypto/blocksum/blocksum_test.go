package blocksum

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

// multiply is a product without carries, bit by bit.
func multiply(a, b uint64) (high, low uint64) {
	for i := range 64 {
		if b>>i&1 == 1 {
			low ^= a << i
			high ^= a >> (64 - i)
		}
	}
	return high, low
}

func TestProductsAreWhatTheyAreByHand(t *testing.T) {
	if !hasProducts {
		if Best() != GMAC {
			t.Error("products are chosen that this processor cannot compute")
		}
		return
	}
	random := rand.New(rand.NewPCG(1, 2))
	var block [Block]byte
	var key [Block + KeySize]byte
	for range 20 {
		for i := range block {
			block[i] = byte(random.Uint32())
		}
		for i := range key {
			key[i] = byte(random.Uint32())
		}
		var want, got [2 * KeySize]byte
		for sum := range 2 {
			var high, low uint64
			for i := 0; i < Block; i += 16 {
				word := func(at int) uint64 {
					return binary.LittleEndian.Uint64(block[i+at:]) ^ binary.LittleEndian.Uint64(key[i+at+16*sum:])
				}
				h, l := multiply(word(0), word(8))
				high, low = high^h, low^l
			}
			binary.LittleEndian.PutUint64(want[16*sum:], low)
			binary.LittleEndian.PutUint64(want[16*sum+8:], high)
		}
		if products(&got, &block, &key); got != want {
			t.Fatalf("the sums are %x, want %x", got, want)
		}
	}
}

func TestBlocksThatDifferHaveOtherSums(t *testing.T) {
	for _, kind := range []Kind{GMAC, Best()} {
		key := NewKey()
		s, same, other := New(kind, key), New(kind, key), New(kind, NewKey())
		seen := map[Sum]int{}
		block := make([]byte, Block)
		for bit := range 8 * Block {
			block[bit/8] ^= 1 << (bit % 8)
			sum := s.Sum(block)
			if before, has := seen[sum]; has {
				t.Fatalf("kind %d: bits %d and %d make the same sum", kind, before, bit)
			}
			if seen[sum] = bit; sum != same.Sum(block) || sum == other.Sum(block) {
				t.Fatalf("kind %d: the sum is not that of the key", kind)
			}
			block[bit/8] ^= 1 << (bit % 8)
		}
		for size := range 100 {
			if _, has := seen[s.Sum(block[:size])]; has {
				t.Errorf("kind %d: %d zeros have another block's sum", kind, size)
			}
			seen[s.Sum(block[:size])] = size
		}
	}
	if New(0, NewKey()) != nil || New(9, NewKey()) != nil {
		t.Error("there is a summer of an unknown kind")
	}
}

func BenchmarkSum(b *testing.B) {
	data := make([]byte, 1<<20)
	for name, kind := range map[string]Kind{"GMAC": GMAC, "best": Best()} {
		s := New(kind, NewKey())
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				for at := 0; at < len(data); at += Block {
					s.Sum(data[at : at+Block])
				}
			}
		})
	}
}
