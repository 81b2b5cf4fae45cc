package volumes

import (
	"slices"
	"testing"
)

func TestOneMemberMakesEachDirectoryAndOneSendsIt(t *testing.T) {
	a := Member{"a", "3", []string{"/both", "/site/uploads", "/own"}}
	b := Member{"b", "2", []string{"/both", "/site"}}
	c := Member{"c", "1", []string{"/sites"}}
	ofA, ofB := NewCommon(a, []Member{b, c}), NewCommon(b, []Member{a, c})
	if ofC := NewCommon(c, []Member{a, b}); ofC != nil || ofA.Set != "1" || ofB.Set != "1" || !ofA.Has("b", "2") || ofA.Has("c", "1") || ofA.Has("b", "9") {
		t.Fatalf("the companies are %v, %v and %v", ofA, ofB, ofC)
	}
	for _, want := range []struct {
		c                       *Common
		dir                     string
		shares, borrows, awaits bool
		inside                  []string
	}{
		{c: ofA, dir: "/both", shares: true},
		{c: ofB, dir: "/both", shares: true, borrows: true, awaits: true},
		{c: ofA, dir: "/site/uploads", shares: true, awaits: true},
		{c: ofB, dir: "/site", shares: true, inside: []string{"uploads"}},
		{c: ofA, dir: "/own"},
		{dir: "/both"},
	} {
		if c, dir := want.c, want.dir; c.Shares(dir) != want.shares || c.SentByOther(dir) != want.borrows || c.Awaits(dir) != want.awaits || !slices.Equal(c.Inside(dir), want.inside) {
			t.Errorf("shares %t, borrows %t, awaits %t, inside %v; want %+v", c.Shares(dir), c.SentByOther(dir), c.Awaits(dir), c.Inside(dir), want)
		}
	}
}
