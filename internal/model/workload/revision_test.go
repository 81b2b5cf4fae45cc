package workload

import (
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestOnlyALaterRevisionChangesTheSettingsOfARestoredTree(t *testing.T) {
	point := Spec{Name: "db", Kind: Run, Command: []string{"old"}, Network: "in", Publish: []Port{{Host: 1, Inside: 1}}, Revision: 1}
	recorded := Spec{Name: "db", Kind: Run, Command: []string{"new"}, Network: "in", Fallback: MoveCold, Revision: 2}
	got := point.Revised(recorded)
	if got.Command[0] != "old" || len(got.Publish) != 0 || got.Fallback != MoveCold || got.Revision != 2 {
		t.Errorf("got %+v", got)
	}
	if _, restart, err := point.Updated(got); restart || err != nil {
		t.Errorf("its host would restart it (%t), or refuse: %v", restart, err)
	}
	if got := recorded.Revised(point); !got.Equal(recorded) || got.Revision != 2 {
		t.Errorf("an earlier revision has made it %+v", got)
	}
}

func TestASpecHasALimitThatSparesStoredOnes(t *testing.T) {
	sized := func(n int) Spec {
		return Spec{Name: "db", Kind: Run, Command: []string{"x"}, Env: []string{"A=" + strings.Repeat("a", n)}}
	}
	small, large := sized(MaxSpec-1000), sized(MaxSpec)
	if err := small.Validate(); err != nil {
		t.Error(err)
	}
	if err := large.Validate(); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "128 KiB") {
		t.Errorf("a new spec: %v", err)
	}
	if _, _, err := small.Updated(large); errs.KindOf(err) != errs.Invalid {
		t.Errorf("an update: %v", err)
	}
	cold := large
	cold.Fallback = MoveCold
	for what, want := range map[string]Spec{"gets another setting": cold, "shrinks": small} {
		if _, _, err := large.Updated(want); err != nil {
			t.Errorf("a stored spec that %s: %v", what, err)
		}
	}
	if err := large.ValidateStored(); err != nil {
		t.Errorf("a stored spec cannot move: %v", err)
	}
}
