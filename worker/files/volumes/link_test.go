package volumes

import (
	"os"
	"testing"
)

func TestWhatALinkReplacesComesBackAfterAnyCrash(t *testing.T) {
	for n, whole := 1, false; !whole; n++ {
		g := newGround(t)
		g.write("PG_VERSION", "base/1")
		before, planned := g.tree(), PlanLink(g.host, "/srv/db", "/srv/db")
		whole = until(n, func() {
			l := planned
			if err := l.Make(); err != nil {
				t.Fatal(err)
			}
			if to, err := os.Readlink(g.host); to != "/srv/db" {
				t.Fatalf("the link leads to %q: %v", to, err)
			}
			if err := l.PutBack(); err != nil {
				t.Fatal(err)
			}
		})
		if err := planned.PutBack(); err != nil || g.tree() != before {
			t.Fatalf("after a crash at change %d: %v\n%s", n, err, g.tree())
		}
	}
}

func TestAFileInThePlaceOfALinkStays(t *testing.T) {
	g := newGround(t)
	g.write("old")
	l := PlanLink(g.host, "/srv/db", "/srv/db")
	if err := l.Make(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(g.host); err != nil {
		t.Fatal(err)
	}
	g.write("new")
	before := g.tree()
	if err := l.PutBack(); err != nil || g.tree() != before {
		t.Errorf("%v\n%s", err, g.tree())
	}
}
