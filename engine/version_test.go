package engine

import "testing"

func TestVersionsAreComparedAsNumbers(t *testing.T) {
	for _, c := range []struct {
		a, b  string
		older bool
	}{
		{"4.2.1", "4.3.0", true}, {"4.2.0", "4.2.1", true}, {"4.9.0", "4.10.0", true}, {"4.10.0", "5.0.0", true},
		{"4.3.0", "4.2.1", false}, {"4.3", "4.3.0", false}, {"", "4.3.0", false}, {"4.3.0", "", false},
	} {
		if got := Older(c.a, c.b); got != c.older {
			t.Errorf("%q is older than %q: %t", c.a, c.b, got)
		}
	}
}
