package network

import (
	"testing"

	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

func TestTheSumIsThatOfTheWordsOneByOne(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		start := rapid.Uint16().Draw(t, "start")
		b := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 0x7a, 0xff, 0xff}), 0, 200).Draw(t, "bytes")
		want := uint32(start)
		for i, v := range b {
			want += uint32(v) << (8 * (1 - i%2))
			want = want>>16 + want&0xffff
		}
		if got := AddToChecksum(start, b); got != uint16(want) {
			t.Errorf("the sum is %#x and not %#x", got, want)
		}
	})
}
