package filler

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"
)

func TestWantsAgreeWithAListOfPages(t *testing.T) {
	const pages = 40 * maxListed
	draw := rand.New(rand.NewPCG(1, 2))
	var w wants
	model := map[uint64]uint64{} // by address: where the page was
	w.put(want{0, pages * pageSize, 0})
	for n := range uint64(pages) {
		model[n*pageSize] = n * pageSize
	}
	cut := func(addr, n uint64) map[uint64]uint64 {
		out := map[uint64]uint64{}
		for at := addr; at < addr+n; at += pageSize {
			if from, ok := model[at]; ok {
				out[at-addr] = from
			}
			delete(model, at)
		}
		return out
	}
	for step := range pages / 4 {
		addr, to, n := draw.Uint64N(pages)*pageSize, draw.Uint64N(pages)*pageSize, uint64(pageSize)
		if one, ok := w.page(addr); one.from != model[addr] {
			t.Fatalf("page %#x is %v, %t; want %#x", addr, one, ok, model[addr])
		}
		if step%300 != 299 {
			w.cut(addr, addr+n)
			cut(addr, n)
			continue
		}
		n *= 4 * maxListed
		w.move(addr, to, n)
		moved := cut(addr, n)
		cut(to, n)
		for at, from := range moved {
			model[to+at] = from
		}
	}
	if len(w) < 3 || w.bytes() != uint64(len(model))*pageSize {
		t.Fatalf("%d lists with %d bytes; want several with %d pages", len(w), w.bytes(), len(model))
	}
	for _, w := range []wants{w.clone(), w} {
		got := map[uint64]uint64{}
		for len(w) > 0 {
			one, _ := w.take(0, math.MaxUint64, pageSize)
			got[one.addr] = one.from
		}
		if !maps.Equal(got, model) {
			t.Errorf("%d pages were taken, which are not the %d that are left", len(got), len(model))
		}
	}
}
