package host

import "testing"

func TestOnlyANewZombieIsADifference(t *testing.T) {
	with, without := Snapshot{"alpha: process 7 " + unreaped: true}, Snapshot{}
	if gone, left := without.Diff(with), with.Diff(without); len(gone) != 0 || len(left) != 1 {
		t.Errorf("one that was reaped since: %q; one that is left: %q", gone, left)
	}
}
