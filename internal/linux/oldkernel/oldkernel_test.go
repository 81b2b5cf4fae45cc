package oldkernel

import "testing"

func TestOnlyLaterFeaturesAreLacking(t *testing.T) {
	for _, c := range []struct {
		assumed      string
		major, minor int
		lacks        bool
	}{
		{"", 6, 7, false},
		{"6.1", 5, 14, false},
		{"6.1", 6, 1, false},
		{"6.1", 6, 7, true},
		{"6.8", 6, 12, true},
		{"6.12", 6, 7, false},
		{"5.15", 6, 1, true},
	} {
		if got := before(c.assumed, c.major, c.minor); got != c.lacks {
			t.Errorf("Linux %q lacks what came with %d.%d: %t", c.assumed, c.major, c.minor, got)
		}
	}
}
