package worker

import (
	"slices"
	"strings"
	"testing"
)

func TestADirectoryFollowsTheLeaderAndKeepsWhatIsConfigured(t *testing.T) {
	for _, c := range []struct {
		why, configured string
		told            []string
		usual, spare    string
	}{
		{"nothing changes", "a b c", []string{"a b c", ""}, "a b c", ""},
		{"they are reached by other names", "x y z", []string{"a b c"}, "x y z", "a b c"},
		{"one moves", "a b c", []string{"a b c", "a b C"}, "C a b", "c"},
		{"all move", "a b c", []string{"a b c", "A B C"}, "A B C", "a b c"},
		{"one moves and comes back", "a b", []string{"a b", "a B", "a b"}, "a b", ""},
		{"the only configured one is removed", "a", []string{"a b", "b"}, "b", "a"},
	} {
		d := newDirectory("alpha", strings.Fields(c.configured))
		for _, told := range c.told {
			d.Learn(strings.Fields(told))
		}
		set := func(addresses []string) string { return strings.Join(slices.Sorted(slices.Values(addresses)), " ") }
		if all, n := d.inTurn(""), len(d.Usual()); set(all[:n]) != c.usual || set(all[n:]) != c.spare {
			t.Errorf("%s: it tries %v, then %v", c.why, all[:n], all[n:])
		}
	}
}

func TestSpareAddressesComeFirstOnceOneHasAnswered(t *testing.T) {
	d := newDirectory("alpha", []string{"old"})
	d.Learn([]string{"a", "b"})
	if got := d.inTurn("b"); !slices.Equal(got, []string{"b", "a", "old"}) {
		t.Errorf("it tries %v", got)
	}
}
