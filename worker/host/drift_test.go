package host

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/wait"
)

func TestAProblemKeepsItsBeginningAndGoesWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := &DriftBoard{Log: slog.New(slog.DiscardHandler)}, time.Now()
		var fixed atomic.Bool
		go b.Watch(t.Context(), "fences", func(context.Context) []reason.Reason {
			if fixed.Load() {
				return nil
			}
			return []reason.Reason{Unrepaired("the fence of db", errs.New(errs.Failed, "no room").WithNext("make room"))}
		})
		wait.For(10 * DriftEvery)
		b.Set("files", Unrepaired("a file", errs.New(errs.Failed, "it is read-only")))
		all := b.All()
		if len(all) != 2 || all[0].Code != reason.RepairFailed || !all[0].Since.Equal(began) || all[0].Command != "make room" || all[1].Command == "" {
			t.Errorf("with two problems: %+v", all)
		}
		fixed.Store(true)
		b.Set("files")
		wait.For(2 * DriftEvery)
		if all := b.All(); all != nil {
			t.Errorf("with none: %+v", all)
		}
	})
}
