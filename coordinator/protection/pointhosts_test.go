package protection

import (
	"testing"
	"time"
)

func TestTheDoctorIsAskedAgainAtDoublingIntervals(t *testing.T) {
	now, o := time.Now(), opinion{}
	for i := range 100 {
		o = o.next(opinion{refusal: Refusal{Why: "a library differs"}}, now)
		if got, want := o.until.Sub(now), min(RefusalHolds<<min(i, 20), opinionHolds); got != want {
			t.Fatalf("refusal %d holds for %s, not %s", i+1, got, want)
		}
	}
	if o = o.next(opinion{}, now).next(opinion{lacks: Refusal{Why: "again"}}, now); o.until.Sub(now) != RefusalHolds {
		t.Errorf("a refusal after a consent holds for %s", o.until.Sub(now))
	}
}
