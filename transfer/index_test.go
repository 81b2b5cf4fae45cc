package transfer

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

// This includes digests that cluster in a few cells and wrap around the end of the table.
func TestTheIndexFindsWhatWasAddedAndNotRemoved(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		x, err := newSlotIndex()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { freeSlab(x.cells) }()
		spread := rapid.Uint64Range(1, 300).Draw(t, "spread")
		slots := rapid.IntRange(1, 100).Draw(t, "slots")
		sums, in := make([]Digest, slots+1), map[uint32]bool{}
		homes := rapid.SliceOfN(rapid.Uint64Range(0, spread-1), slots, slots).Draw(t, "homes")
		for i, home := range homes {
			binary.LittleEndian.PutUint64(sums[i+1][:], indexLeast-spread/2+home)
			binary.LittleEndian.PutUint32(sums[i+1][8:], uint32(i))
		}
		for _, n := range rapid.SliceOfN(rapid.IntRange(1, slots), 1, 300).Draw(t, "toggled") {
			slot := uint32(n)
			if in[slot] {
				x.remove(sums, slot)
				delete(in, slot)
			} else if err := x.add(sums, slot); err != nil {
				t.Fatal(err)
			} else {
				in[slot] = true
			}
			for slot := uint32(1); int(slot) <= slots; slot++ {
				if got, ok := x.find(sums, sums[slot]); ok != in[slot] || ok && got != slot {
					t.Fatalf("slot %d is found: %t, as %d", slot, ok, got)
				}
			}
		}
	})
}

func TestTheIndexGsums(t *testing.T) {
	x, err := newSlotIndex()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { freeSlab(x.cells) }()
	sums, r := make([]Digest, 10*indexLeast), rand.New(rand.NewPCG(1, 2))
	for slot := range sums {
		binary.LittleEndian.PutUint64(sums[slot][:], r.Uint64())
	}
	for slot := 1; slot < len(sums); slot++ {
		if err := x.add(sums, uint32(slot)); err != nil {
			t.Fatal(err)
		}
	}
	for slot := 1; slot < len(sums); slot++ {
		if got, ok := x.find(sums, sums[slot]); !ok || got != uint32(slot) {
			t.Fatalf("slot %d is found: %t, as %d", slot, ok, got)
		}
	}
	if len(x.cells) > 16*indexLeast {
		t.Errorf("%d cells for %d slots", len(x.cells), len(sums))
	}
}
