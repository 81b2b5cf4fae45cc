package host

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/wait"
)

// This file collects problems with a worker's setup of its host, such as a fence, that something has changed and
// the worker cannot repair. Heartbeats carry the list, and `drover health` shows it. Start with DriftBoard.

// DriftEvery is the interval between two checks. Together with a heartbeat, it stays within the 5 s that the manual
// promises.
const DriftEvery = time.Second

// most limits how many problems a host reports. Further problems appear as older ones are fixed.
const most = 32

// DriftBoard has a host's present problems, by the check that has found them. It is safe for concurrent use. A nil DriftBoard
// keeps nothing.
type DriftBoard struct {
	Log *slog.Logger

	mu sync.Mutex
	by map[string][]reason.Reason
}

// Unrepaired returns the problem that something, such as "the fence of db", is not as it should be, and that its repair
// has failed with err. The advice is that of err, if it has one.
func Unrepaired(what string, err error) reason.Reason {
	return reason.New(reason.RepairFailed, "cannot repair %s: %v", what, err).
		WithCommand("%s", cmp.Or(errs.NextOf(err), "the host keeps trying; its log has more: journalctl -u drover-worker"))
}

// Set replaces the problems of one check; without any it clears them. A problem that was there already, by its text,
// keeps the time when it began. A new one is logged.
func (b *DriftBoard) Set(check string, problems ...reason.Reason) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	before, now := b.by[check], slices.Clone(problems)
	for i, p := range now {
		if j := slices.IndexFunc(before, func(o reason.Reason) bool { return o.Text == p.Text }); j >= 0 {
			now[i].Since = before[j].Since
		} else {
			now[i].Since = time.Now().UTC()
			b.Log.Warn("this host has a problem", "problem", p.Text, "next", p.Command)
		}
	}
	if b.by == nil {
		b.by = map[string][]reason.Reason{}
	}
	if b.by[check] = now; len(now) == 0 {
		delete(b.by, check)
	}
}

// Watch runs a check until ctx is done: at once, and then after each pause of DriftEvery. The check repairs what it can, and
// returns the problems that remain.
func (b *DriftBoard) Watch(ctx context.Context, name string, check func(context.Context) []reason.Reason) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, DriftEvery) {
		if problems := check(ctx); ctx.Err() == nil {
			b.Set(name, problems...)
		}
	}
}

// All returns the problems in a fixed order, the oldest first.
func (b *DriftBoard) All() (all []reason.Reason) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, some := range b.by {
		all = append(all, some...)
	}
	slices.SortFunc(all, func(x, y reason.Reason) int { return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.Text, y.Text)) })
	return all[:min(len(all), most)]
}
