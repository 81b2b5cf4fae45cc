package track

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"drover/engine"
	"drover/engine/image"
)

// NewFalling returns a Tracker that tries the named trackers in order. When a tracker fails, it is closed and the next
// one starts with a full round. Name and RoundStats show the current tracker, and RoundStats.Fallback the reason.
//
// If emit fails, the tree exits or the tree cannot be dumped, another tracker would not help, so Round returns the
// error.
func NewFalling(names []string, make func(name string) Tracker, log *slog.Logger) Tracker {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &fallbackTracker{Tracker: make(names[0]), next: names[1:], make: make, log: log}
}

// AsExact returns t, or the tracker that t currently delegates to, if it implements Exact.
func AsExact(t Tracker) (Exact, bool) {
	if f, ok := t.(*fallbackTracker); ok {
		t = f.Tracker
	}
	e, ok := t.(Exact)
	return e, ok
}

type fallbackTracker struct {
	Tracker // the current one
	next    []string
	make    func(name string) Tracker
	log     *slog.Logger
	fell    string // which trackers failed and why; "" if none
}

func (f *fallbackTracker) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (RoundStats, error) {
	for {
		out := &emitter{emit: emit}
		st, err := f.Tracker.Round(ctx, out.hand)
		if f.fell != "" && st.Fallback != "" {
			st.Fallback = f.fell + "; " + st.Fallback
		} else if f.fell != "" {
			st.Fallback = f.fell
		}
		if err == nil || len(f.next) == 0 || out.failed != nil || ctx.Err() != nil || errors.Is(err, engine.ErrGone) || errors.Is(err, engine.ErrUnsupported) {
			return st, err
		}
		f.fall(err)
	}
}

// fall replaces the failed tracker with the next one.
func (f *fallbackTracker) fall(why error) {
	failed := f.Name()
	if err := f.Tracker.Close(); err != nil {
		f.log.Warn("could not close a failed tracker", "tracker", failed, "error", err)
	}
	f.Tracker, f.next = f.make(f.next[0]), f.next[1:]
	f.log.Warn("a tracker failed; restarting with the next one", "tracker", failed, "next", f.Name(), "error", why)
	if f.fell != "" {
		f.fell += "; "
	}
	f.fell += fmt.Sprintf("%s failed, restarted with %s: %s", failed, f.Name(), why)
}
