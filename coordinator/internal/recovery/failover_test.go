package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

func TestADelayedFailoverSaysSinceWhenItIsBlocked(t *testing.T) {
	first, a := time.Now(), attempt{}
	a.delay(first, time.Second, reason.Reason{Text: "no points"})
	a.delay(first.Add(time.Minute), time.Second, reason.Reason{Text: "no room"})
	if a.why.Text != "no room" || !a.why.Since.Equal(first) || !a.notBefore.Equal(first.Add(61*time.Second)) {
		t.Errorf("the attempt is %+v", a)
	}
}

func TestPointsOnSilentHostsAreNotTakenForMissing(t *testing.T) {
	w := record.Workload{Name: "web"}
	if none, unheard := noPoints(w, nil), noPoints(w, []string{"beta"}); errs.KindOf(none) != errs.NotFound || errs.KindOf(unheard) != errs.Unavailable {
		t.Errorf("without points: %v; with a silent host: %v", none, unheard)
	}
}

func TestAFailoverGivesUpOnTheProcessesOnlyIfToldAndAfterEveryCopy(t *testing.T) {
	for _, c := range []struct {
		p        api.Protection
		failures int
		want     bool
	}{
		{api.Protection{Copies: 1}, 9, false},
		{api.Protection{Copies: 1, OrFilesOnly: true}, 1, false},
		{api.Protection{Copies: 1, OrFilesOnly: true}, 2, true},
		{api.Protection{Copies: 3, OrFilesOnly: true}, 2, false},
	} {
		if got := fallsBack(&c.p, c.failures); got != c.want {
			t.Errorf("%+v after %d failures: %v", c.p, c.failures, got)
		}
	}
}
