package move

import (
	"testing"
	"time"
)

func TestTheBlackoutCountsTheWaitOfTheLastWord(t *testing.T) {
	in := incoming{told: time.Now().Add(-time.Hour)}
	in.noteStatus(sourceStatus{RanFor: time.Minute, FrozenFor: time.Second})
	if got := in.since.Sub(in.told); got != time.Minute {
		t.Errorf("the freeze is taken to have begun %s after the word before it, want a minute", got)
	}
}
