package barrier

import (
	"errors"
	"testing"
	"testing/synctest"

	"drover/internal/model/migration"
)

func TestMembersPassAPointTogetherOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sets Sets
		a, b := sets.Join("a", []migration.ID{"b"}), sets.Join("b", []migration.ID{"a"})
		waits := func(m *Member, p Point) <-chan error {
			met := make(chan error, 1)
			go func() { met <- m.Wait(t.Context(), p) }()
			if synctest.Wait(); len(met) > 0 {
				t.Fatalf("one member passed %s alone: %v", p, <-met)
			}
			return met
		}

		met := waits(a, "last")
		if !b.Again("last") || !errors.Is(<-met, ErrAgain) {
			t.Fatal("a member goes on waiting in an attempt that another has given up")
		}
		met = waits(b, "last") // a has been there, but in the attempt before
		if !a.Again("last") || a.Wait(t.Context(), "last") != nil || <-met != nil {
			t.Fatal("the members did not meet in their second attempt")
		}
		if a.Again("last") {
			t.Error("a member may begin again while the other has gone on")
		}

		met = waits(a, "later")
		if b.Leave(); !errors.Is(<-met, ErrLeft) {
			t.Error("a member waits for one that has left")
		}
		if a.Leave(); len(sets.bySet) > 0 {
			t.Error("the set is kept after all have left")
		}
	})
}

func TestAMemberThatFollowsHoldsNobodyUpInAnyAttempt(t *testing.T) {
	var sets Sets
	cold, live := sets.Join("a", []migration.ID{"b"}), sets.Join("b", []migration.ID{"a"})
	cold.Reach("frozen")
	cold.Follow()
	if cold.Reach("frozen") || !live.Again("clear") || cold.Reach("dumped") {
		t.Fatal("a barrier was passed without the live member")
	}
	if !live.Reach("frozen") || !live.Reach("dumped") || cold.Wait(t.Context(), "dumped") != nil {
		t.Error("the second attempt waits for the member that follows")
	}
}
