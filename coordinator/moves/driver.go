package moves

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// DriverLog is the replicated record as a driver uses it.
type DriverLog interface {
	// Read calls f with the record; f keeps no reference to its maps.
	Read(f func(*record.State))
	// Changed returns a channel that is closed at the record's next change.
	Changed() <-chan struct{}
	// Propose puts a change into the log; an error of kind Conflict means that the record has moved on.
	Propose(ctx context.Context, by string, change record.Change) (uint64, error)
}

// DriverHosts reaches workers.
type DriverHosts interface {
	Worker(h record.Host) workerapi.Calls
	// Boot returns the host's last reported boot id, or "" if it has not reported to this leader.
	Boot(name string) string
}

const (
	firstRetry = 100 * time.Millisecond
	longest    = 2 * time.Second // between two tries
	idle       = time.Second     // boot ids and silence are looked at as often as that
)

// driver takes one migration to its end. Only run's goroutine touches its fields; calls and watches report through the
// channel happened.
type driver struct {
	id       migration.ID
	log      DriverLog
	hosts    DriverHosts
	by       string // in whose name it proposes
	slog     *slog.Logger
	turns    *Turns
	progress func(workerapi.SessionState)   // publishes progress; called from run's goroutine
	waiting  func([]reason.Reason)          // likewise, for the reasons to wait
	prelude  func(record.Migration) Prelude // may be nil

	view      View
	workload  record.Workload
	inventory *workerapi.Inventory // of the source's tree, once somebody has looked
	slots     map[string]*slot
	happened  chan func() // each runs in run's goroutine
	watching  map[migration.Role]bool
	waits     []reason.Reason // that were told last
	work      sync.WaitGroup  // calls and watches
}

// slot serialises the calls to one destination: the source, the target or the log. A call that is no longer wanted is
// cancelled, and the next waits until it returns. So a host never gets an abort while an open is in flight.
type slot struct {
	busy   bool
	doing  Action
	cancel context.CancelFunc
	retry  time.Time // not before, for the same action
	pause  time.Duration
}

// run returns when the migration has ended (nil) or ctx is done: the next leader goes on.
func (d *driver) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer d.work.Wait()
	defer cancel()
	d.happened = make(chan func())
	d.slots = map[string]*slot{}
	d.watching = map[migration.Role]bool{}
	d.beginPrelude(ctx)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := d.log.Changed()
		if !d.refresh() || d.view.Migration.Phase.Final() {
			return nil
		}
		var turnOver <-chan struct{}
		if d.view.Ahead != nil {
			turnOver = d.view.Ahead.Over
		}
		timer.Reset(time.Until(d.act(ctx)))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-turnOver:
		case <-timer.C:
		case f := <-d.happened:
			f()
		}
	}
}

// refresh brings the view up to the record; false if the migration is not in it.
func (d *driver) refresh() (known bool) {
	d.log.Read(func(s *record.State) {
		known = d.view.Refresh(s, d.id, d.hosts.Boot, time.Now())
		d.workload = s.Workloads[d.view.Migration.Workload]
	})
	if v := &d.view; known {
		v.Ahead = d.turns.Ask(v.Migration, v.Source.step() == workerapi.StepReady, v.Source.Session.Progress.BlackoutGuess, v.Now)
		if d.workload.Spec.IsContainer() { // its manager holds locks on the target by now, which the one ahead may need
			v.Ahead = nil
		}
	}
	return known
}

// act starts the wanted actions that are not running yet, and returns when to decide again.
func (d *driver) act(ctx context.Context) (again time.Time) {
	again = d.view.Now.Add(idle)
	wanted, acts := map[string]Action{}, Next(d.view)
	if waits := waits(acts); !slices.Equal(waits, d.waits) {
		d.waits = waits
		d.waiting(waits)
	}
	for _, a := range acts {
		if a.Do == Wake {
			if a.At.Before(again) {
				again = a.At
			}
			continue
		}
		if _, taken := wanted[a.Slot()]; !taken { // the first asked for goes first
			wanted[a.Slot()] = a
		}
	}
	for name, s := range d.slots {
		if a, ok := wanted[name]; s.busy && s.doing.Do != Record && (!ok || !s.doing.Same(a)) {
			s.cancel() // its result still comes, then the next may go
		}
	}
	for name, a := range wanted {
		s := d.slots[name]
		if s == nil {
			s = &slot{}
			d.slots[name] = s
		}
		switch {
		case s.busy:
		case s.doing.Same(a) && d.view.Now.Before(s.retry):
			if s.retry.Before(again) {
				again = s.retry
			}
		default:
			d.start(ctx, s, a)
		}
	}
	return again
}

// Slot returns the action's concurrency key: only one action per slot runs at a time. Look is read-only and has its own
// slot, so it waits for no other action.
func (a Action) Slot() string {
	switch a.Do {
	case Record:
		return "log"
	case Look:
		return "look at " + string(a.Role)
	case Limit:
		return "limit"
	}
	return string(a.Role)
}

// Same reports whether two actions are equivalent.
func (a Action) Same(b Action) bool {
	return a.Do == b.Do && a.Role == b.Role && a.Verdict == b.Verdict && a.Epoch == b.Epoch && a.Limit == b.Limit
}
