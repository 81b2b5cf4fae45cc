package move

import (
	"context"
	"time"

	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// history holds a session's state and its events. Of consecutive progress-only events it keeps just the newest, so it
// stays small however long copying takes.
type history struct {
	host    string
	state   rules.Session
	events  []workerapi.Event
	seq     uint64
	changed wait.Signal // fires at every event
}

func newHistory(host string, first rules.Session) history {
	return history{host: host, state: first}
}

// write appends an event with the current state.
func (d *history) write(note string) {
	d.seq++
	d.events = append(d.events, workerapi.Event{Seq: d.seq, Time: time.Now(), Host: d.host, State: d.state.SessionState, Note: note})
	d.changed.Broadcast()
}

// writeProgress appends a progress-only event, replacing the last event if that was one too.
func (d *history) writeProgress() {
	if n := len(d.events); n > 0 && progressOnly(d.events, n-1) {
		d.events = d.events[:n-1]
	}
	d.write("")
}

// progressOnly reports whether event i differs from its predecessor only in progress.
func progressOnly(events []workerapi.Event, i int) bool {
	return i > 0 && events[i].Note == "" && events[i].State.Step == events[i-1].State.Step &&
		events[i].State.Verdict == events[i-1].State.Verdict && events[i].State.Alive == events[i-1].State.Alive
}

// after returns the events after sequence number n.
func (d *history) after(n uint64) []workerapi.Event {
	for i, e := range d.events {
		if e.Seq > n {
			return append([]workerapi.Event(nil), d.events[i:]...)
		}
	}
	return nil
}

// watch calls f with every event after n until the session has ended.
func (s *session) watch(ctx context.Context, n uint64, f func(workerapi.Event) error) error {
	for {
		s.mu.Lock()
		events := s.history.after(n)
		changed := s.history.changed.Next()
		over := s.history.state.Ended()
		s.mu.Unlock()
		for _, e := range events {
			if err := f(e); err != nil {
				return err
			}
			n = e.Seq
		}
		if over {
			return nil
		}
		if err := wait.On(ctx, changed); err != nil {
			return err
		}
	}
}
