package workload

import (
	"slices"
	"testing"
	"time"

	"drover/internal/errs"
)

func TestAfterWhichEndsAPolicyRestarts(t *testing.T) {
	for text, want := range map[string][]Cause{
		"": nil, "no": nil, "on-failure": {Crashed, HostDown}, "always": {Crashed, HostDown, Finished},
	} {
		policy, err := ParseRestart(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, cause := range []Cause{Finished, StoppedBy, Restarted, Crashed, HostDown, Killed} {
			if got := policy.After(cause); got != slices.Contains(want, cause) {
				t.Errorf("%q after %s: %t", text, cause, got)
			}
		}
	}
}

func TestAPolicyMustBeKnownAndForACommand(t *testing.T) {
	_, unknown := ParseRestart("often")
	for what, err := range map[string]error{
		"as users write it": unknown,
		"in a spec":         Spec{Name: "w", Kind: Run, Command: []string{"x"}, Restart: "no"}.Validate(),
		"of a unit":         Spec{Name: "w", Kind: Adopt, Find: Find{Unit: "w"}, Restart: Always}.Validate(),
	} {
		if errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestTheDelayDoublesUntilATreeLasts(t *testing.T) {
	for _, c := range []struct{ last, ran, want time.Duration }{
		{0, 0, FirstDelay},
		{FirstDelay, time.Second, 2 * FirstDelay},
		{32 * time.Second, SteadyAfter - 1, LongestDelay},
		{LongestDelay, 0, LongestDelay},
		{LongestDelay, SteadyAfter, FirstDelay},
		{time.Second, -time.Hour, 2 * time.Second}, // the clock was set back
	} {
		if got := NextDelay(c.last, c.ran); got != c.want {
			t.Errorf("after a delay of %s and a run of %s: %s", c.last, c.ran, got)
		}
	}
}
