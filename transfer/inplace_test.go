package transfer_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
	"drover/testenv/transfertest"
	"drover/transfer"
)

func TestAChangedPageKeepsItsSlot(t *testing.T) {
	const n = 100
	s := open(t, &transfertest.Memory{}, transfer.SenderConfig{})
	data := pages(n, 1)
	s.must(s.Offer(procA, 0, data))
	s.round()
	data = scribble(data, 1)
	s.must(s.Map(procA, 0, 0, data))
	if got := s.finish(); got.Slots != n || s.FinalReport().PagesPatched != n {
		t.Errorf("%d slots, %+v", got.Slots, s.FinalReport())
	}
	s.holds(procA, 0, data)
}

// The pages have few contents, so that addresses share slots, leave them and return to them.
func TestWritingInPlaceChangesNoOtherAddress(t *testing.T) {
	const n = 4
	a, b, zero := pages(1, 1), pages(1, 2), make([]byte, page)
	contents := [][]byte{zero, scribble(zero, 1), a, scribble(a, 1), scribble(a, 2), b, scribble(b, 1), scribble(b, 2)}
	spaces := []transfer.Space{procA, procB}
	property.Check(t, func(r *rapid.T) {
		s := open(t, &transfertest.Memory{}, transfer.SenderConfig{Compression: "none"})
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
