package patchday

import (
	"io"
	"testing"
)

func TestOnlyTheNextCountIsRight(t *testing.T) {
	const failed = -1
	for _, c := range []struct {
		name, client string
		answers      []int
		coldMoves    int
		right        bool
	}{
		{"in order", "site", []int{1, 2, 3}, 0, true},
		{"a lost write", "site", []int{1, 2, 2}, 0, false},
		{"a write done twice", "site", []int{1, 3}, 0, false},
		{"a failure of what moves live", "site", []int{1, failed, 2}, 1, false},
		{"a cold move", RingClient, []int{1, failed, failed, 2}, 1, true},
		{"a request whose answer it has cut off", RingClient, []int{1, failed, 3}, 1, true},
		{"a cold move that loses a write", RingClient, []int{1, 2, failed, 2}, 1, false},
		{"two outages for one cold move", RingClient, []int{1, failed, 2, failed, 3}, 1, false},
	} {
		var count tally
		seen := Seen{Client: c.client}
		for _, n := range c.answers {
			count.note(&seen, n, map[bool]error{true: io.EOF}[n == failed])
		}
		if err := Judge([]Seen{seen}, c.coldMoves); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
