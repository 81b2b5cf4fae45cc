package wait

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWaitEndsWithItsTimeItsConditionOrItsContext(t *testing.T) {
	const limit = 10500 * time.Millisecond
	sleep := func(d time.Duration) func(context.Context) bool {
		return func(ctx context.Context) bool { return Sleep(ctx, d) }
	}
	poll := func(looks int) func(context.Context) bool {
		return func(ctx context.Context) bool {
			return Until(ctx, time.Second, func() bool { looks--; return looks == 0 })
		}
	}
	withGrace := func(ctx context.Context) bool {
		ctx, cancel := WithGrace(ctx, time.Minute)
		defer cancel()
		return Sleep(ctx, time.Hour)
	}
	for name, c := range map[string]struct {
		wait func(context.Context) bool
		ok   bool
		took time.Duration
	}{
		"a short sleep":             {sleep(time.Second), true, time.Second},
		"a sleep into the past":     {sleep(-time.Second), true, 0},
		"a long sleep":              {sleep(time.Hour), false, limit},
		"a sleep with grace":        {withGrace, false, limit + time.Minute},
		"a condition that holds":    {poll(1), true, 0},
		"one that holds later":      {poll(4), true, 3 * time.Second},
		"one that holds too late":   {poll(100), false, limit},
		"a sleep that nothing ends": {func(context.Context) bool { For(time.Hour); return true }, true, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			if ok := c.wait(ctx); ok != c.ok || time.Since(began) != c.took {
				t.Errorf("%s: %v after %s, want %v after %s", name, ok, time.Since(began), c.ok, c.took)
			}
		})
	}
}

func TestAConditionIsLookedAtOnceEvenIfTheContextIsDone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if !Until(ctx, time.Hour, func() bool { return true }) {
		t.Error("a condition that holds was missed")
	}
}

func TestABackoffDoublesUpToItsLimit(t *testing.T) {
	var got []time.Duration
	for pause := time.Duration(0); len(got) < 5; got = append(got, pause) {
		pause = Backoff(pause, 3, 20)
	}
	if want := []time.Duration{3, 6, 12, 20, 20}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := Backoff(0, 3, 2); got != 2 {
		t.Errorf("a first pause above the limit is %v", got)
	}
}
