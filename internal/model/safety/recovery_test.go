package safety

import "testing"

func TestRulesOfRecovery(t *testing.T) {
	a, b := Copy{"a", true, true}, Copy{"b", true, true}
	held := Copy{"a", false, true}
	point := Point{Host: "b", Made: 3, Whole: true, Lives: true}
	torn, away := point, point
	torn.Whole, away.Lives = false, false
	for _, c := range []struct {
		what   string
		err    error
		broken bool
	}{
		{"taken from a host that has lost it", ProvenDead(nil, "a", false), false},
		{"taken from a host where it is stopped", ProvenDead([]Copy{held}, "a", false), false},
		{"taken from a host where it runs", ProvenDead([]Copy{a}, "a", false), true},
		{"taken from a host where it runs, on somebody's word", ProvenDead([]Copy{a}, "a", true), false},
		{"two run after a word that was wrong", OneRunsBut([]Copy{a, b}, []string{"a"}), false},
		{"two run, and the word was about another host", OneRunsBut([]Copy{a, b}, []string{"c"}), true},
		{"another than the owner runs, after a word that was wrong", OwnerRunsBut([]Copy{a, b}, "b", []string{"a"}), false},
		{"another than the owner runs", OwnerRunsBut([]Copy{a, b}, "b", nil), true},
		{"a host that is back has stopped its copy", Yields([]Copy{held, b}, "a", "b"), false},
		{"a host that is back goes on", Yields([]Copy{a, b}, "a", "b"), true},
		{"a host that is back is the owner", Yields([]Copy{a}, "a", "a"), false},
		{"started from the newest point", NotBefore(3, 3), false},
		{"started from a newer one", NotBefore(4, 3), false},
		{"started from an older one", NotBefore(2, 3), true},
		{"the older of two points is removed", PointKept([]Point{point, point}, []Point{point}), false},
		{"the last point is removed", PointKept([]Point{point}, nil), true},
		{"the last whole point is removed", PointKept([]Point{point, torn}, []Point{torn}), true},
		{"the last point on a host that lives is removed", PointKept([]Point{point, away}, []Point{away}), true},
		{"there was no whole point", PointKept([]Point{torn}, nil), false},
		{"it was recovered", Recovered([]Copy{b}, []Point{point}, false), false},
		{"it is lost, and there is a point", Recovered(nil, []Point{point}, false), true},
		{"it has done its work", Recovered(nil, []Point{point}, true), false},
		{"it is lost with all its points", Recovered(nil, []Point{torn, away}, false), false},
	} {
		if (c.err != nil) != c.broken {
			t.Errorf("%s: %v", c.what, c.err)
		}
	}
}
