package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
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

func TestARecoveryGivesUpOnTheProcessesAfterEveryCopy(t *testing.T) {
	unrestorable := errs.Wrap(workerapi.Unrestorable(errs.New(errs.Failed, "no such file")), "restore web")
	for _, c := range []struct {
		p        api.Protection
		err      error
		failures int
		want     string
	}{
		{api.Protection{Copies: 1}, unrestorable, 1, ""},
		{api.Protection{Copies: 1}, unrestorable, 2, "no such file"},
		{api.Protection{Copies: 3}, unrestorable, 2, ""},
		{api.Protection{Copies: 1, HoldOutput: true}, unrestorable, 9, ""},
		{api.Protection{Copies: 1, HoldOutput: true, OrFilesOnly: true}, unrestorable, 2, "no such file"},
		{api.Protection{Copies: 1}, errs.New(errs.Unavailable, "no answer"), 9, ""},
		{api.Protection{Copies: 1}, workerapi.Unrestorable(workerapi.Damaged("a torn block")), 9, ""},
	} {
		var failed failedRestores
		for range c.failures {
			failed.note(c.err)
		}
		if got := failed.fallback(&c.p); got != c.want {
			t.Errorf("%+v after %d times %v: %q", c.p, c.failures, c.err, got)
		}
	}
}
