package transfer_test

import (
	"bytes"
	"errors"
	"maps"
	"testing"

	"drover/testenv/transfertest"
	"drover/transfer"
)

// preparing is a Placer that records the provisional content of spaces.
type preparing struct {
	*transfertest.Memory
	told map[uint64][]byte
	sums map[uint64]transfer.Digest
}

func (p *preparing) Place(s transfer.Space, addr uint64, content []transfer.Content) error {
	if s != shm {
		return errors.New("another space")
	}
	for _, c := range content {
		data, err := c.Bytes()
		if err != nil {
			return err
		}
		for i := range c.Pages() {
			p.told[addr], p.sums[addr] = bytes.Clone(data[i*page:][:page]), c.Digest(i)
			addr += page
		}
	}
	return nil
}

func TestATargetIsToldWhatASpaceHasForNow(t *testing.T) {
	target := &preparing{&transfertest.Memory{}, map[uint64][]byte{}, map[uint64]transfer.Digest{}}
	a, b := transfertest.Pipe()
	result := make(chan error, 1)
	go func() {
		_, err := transfer.Receive(t.Context(), b, target)
		result <- err
	}()
	s, err := transfer.NewSender(t.Context(), a, transfer.SenderConfig{})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer s.Close()
	has := pages(600, 1)
	clear(has[20*page : 30*page])
	look := func() {
		t.Helper()
		_, err := s.EndRound(t.Context())
		must(err)
		for addr, was := range target.told {
			if !bytes.Equal(was, has[addr:][:page]) {
				t.Errorf("page %#x is not what was placed last", addr)
			}
		}
	}
	for at := 0; at < len(has); at += 200 * page {
		must(s.Place(shm, uint64(at), has[at:][:200*page]))
		must(s.Offer(procA, uint64(at), pages(3, uint64(at)+9)))
	}
	look()
	first := maps.Clone(target.sums)
	if len(first) != 600 || first[25*page] != (transfer.Digest{}) || first[0] == first[page] {
		t.Errorf("%d pages were placed, or their digests are wrong", len(first))
	}
	copy(has[40*page:], scribble(has[40*page:][:5*page], 1))
	must(s.Place(shm, 40*page, has[40*page:][:5*page]))
	look()
	for addr, sum := range target.sums {
		if changed := addr >= 40*page && addr < 45*page; changed != (sum != first[addr]) {
			t.Errorf("the digest of page %#x: changed %t", addr, !changed)
		}
	}
	must(s.MapHole(shm, 0, 1, 600))
	if err := s.Place(shm, 0, has[:page]); !errors.Is(err, transfer.ErrMisuse) {
		t.Errorf("pages were placed in the final pass: %v", err)
	}
	_, err = s.Finish(t.Context())
	must(errors.Join(err, <-result))
	(&stream{t: t, target: target.Memory}).holds(shm, 0, has)
}

func TestATargetThatDoesNotPrepareSpacesRefusesTo(t *testing.T) {
	s := open(t, &transfertest.Memory{}, transfer.SenderConfig{})
	s.must(s.Place(shm, 0, pages(1, 1)))
	if _, err := s.EndRound(t.Context()); err == nil {
		t.Error("it was accepted")
	}
	if r := <-s.result; !errors.Is(r.err, transfer.ErrProtocol) {
		t.Error(r.err)
	}
}
