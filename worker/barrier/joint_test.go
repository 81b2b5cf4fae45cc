package barrier

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestNoMemberRunsIfOneFails(t *testing.T) {
	broken := errors.New("broken")
	err := RestoreTogether(t.Context(), []string{"a", "b", "c"}, func(ctx context.Context, i int) error {
		if i == 1 {
			return broken
		}
		err := RestoreMemberOf(ctx).MayRun(ctx)
		if err == nil {
			t.Errorf("member %d may run", i)
		}
		return err
	})
	if !errors.Is(err, broken) {
		t.Errorf("the cause is %v", err)
	}
}

func TestACommonVolumeComesFromOnePointThatIsNotOlder(t *testing.T) {
	for name, c := range map[string]struct {
		dirs      [2]string
		instants  [2]int64
		filesOnly bool
		awaits    [2]bool
		err       error
	}{
		"apart":          {dirs: [2]string{"/x", "/xy"}, instants: [2]int64{1, 2}},
		"the same":       {dirs: [2]string{"/x", "/x"}, awaits: [2]bool{false, true}},
		"nested":         {dirs: [2]string{"/x/y", "/x"}, awaits: [2]bool{true, false}},
		"newer files":    {dirs: [2]string{"/x", "/x"}, instants: [2]int64{1, 2}, err: ErrOtherInstant},
		"started afresh": {dirs: [2]string{"/x", "/x"}, instants: [2]int64{1, 2}, filesOnly: true, awaits: [2]bool{true, false}},
		"older files":    {dirs: [2]string{"/x", "/x/y"}, instants: [2]int64{1, 2}, filesOnly: true, err: ErrOtherInstant},
	} {
		var awaits [2]bool
		err := RestoreTogether(t.Context(), []string{"a", "b"}, func(ctx context.Context, i int) error {
			m := RestoreMemberOf(ctx)
			if err := m.Divide(ctx, c.dirs[i:i+1], time.Unix(c.instants[i], 0), c.filesOnly); err != nil {
				return err
			}
			awaits[i] = m.Awaits(c.dirs[i])
			return m.MayRun(ctx)
		})
		if !errors.Is(err, c.err) || awaits != c.awaits {
			t.Errorf("%s: they await %v: %v", name, awaits, err)
		}
	}
}
