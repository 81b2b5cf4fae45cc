package transfer_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"drover/internal/testseed/property"
	"drover/transfer"
	"drover/transfer/transfertest"
)

func TestAChangedPageKeepsItsSlotIfBothEndsCan(t *testing.T) {
	const n = 100
	for _, c := range []struct {
		source, target uint8
		slots          int
	}{{transfer.InPlace, transfer.InPlace, n}, {transfer.InPlace, 0, 2 * n}, {0, transfer.InPlace, 2 * n}} {
		s := open(t, &transfertest.Memory{Lim: transfer.Limits{Features: c.target}}, transfer.SenderConfig{Features: c.source})
		data := pages(n, 1)
		s.must(s.Offer(procA, 0, data))
		s.round()
		data = scribble(data, 1)
		s.must(s.Map(procA, 0, 0, data))
		if got := s.finish(); got.Slots != c.slots || s.FinalReport().PagesPatched != n {
			t.Errorf("%+v: %d slots, %+v", c, got.Slots, s.FinalReport())
		}
		s.holds(procA, 0, data)
	}
}

// The pages have few contents, so that addresses share slots, leave them and return to them.
func TestWritingInPlaceChangesNoOtherAddress(t *testing.T) {
	const n = 4
	a, b, zero := pages(1, 1), pages(1, 2), make([]byte, page)
	contents := [][]byte{zero, scribble(zero, 1), a, scribble(a, 1), scribble(a, 2), b, scribble(b, 1), scribble(b, 2)}
	spaces := []transfer.Space{procA, procB}
	property.Check(t, func(r *rapid.T) {
		s := open(t, &transfertest.Memory{Lim: transfer.Limits{Features: transfer.InPlace}},
			transfer.SenderConfig{Features: transfer.InPlace, Compression: "none"})
		defer s.Close()
		draw := func() []byte { return contents[rapid.IntRange(0, len(contents)-1).Draw(r, "content")] }
		var memory [2 * n][]byte
		for range rapid.IntRange(0, 60).Draw(r, "steps") {
			if i := rapid.IntRange(0, len(memory)).Draw(r, "page"); i < len(memory) {
				memory[i] = draw()
				s.must(s.Offer(spaces[i/n], uint64(i%n*page), memory[i]))
			} else {
				s.round()
			}
		}
		for i := range memory {
			if memory[i] != nil && rapid.Bool().Draw(r, "unchanged") {
				s.must(s.MapHole(spaces[i/n], uint64(i%n*page), 0, 1))
				continue
			}
			memory[i] = draw()
			s.must(s.Map(spaces[i/n], uint64(i%n*page), 0, memory[i]))
		}
		s.finish()
		s.holds(procA, 0, bytes.Join(memory[:n], nil))
		s.holds(procB, 0, bytes.Join(memory[n:], nil))
	})
}
