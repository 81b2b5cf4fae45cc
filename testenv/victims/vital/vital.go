// Package vital holds the victims' shared code for run time, reports and pause detection.
//
// Victims are programs for drover to move. Each checks itself continuously for wrong bytes, stale pages and lost or
// repeated messages, and reports its status as a line of JSON.
package vital

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"
)

// Until returns a context that ends after the time (0 is never) or with SIGINT or SIGTERM.
func Until(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, unix.SIGTERM)
	if d == 0 {
		return ctx, stop
	}
	return context.WithTimeout(ctx, d)
}

// Say writes v as one line of JSON to standard output.
func Say(v any) { SayTo(os.Stdout, v) }

// SayTo writes v as one line of JSON.
func SayTo(w io.Writer, v any) {
	line, err := json.Marshal(v)
	if err != nil {
		panic(err) // every victim's report is a plain struct
	}
	_, _ = w.Write(append(line, '\n')) // nobody may be listening; the exit code speaks too
}

// Exit ends the program: 0 if err is nil and there were no faults, 1 otherwise.
func Exit(err error, faults uint64) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if err != nil || faults > 0 {
		os.Exit(1)
	}
	os.Exit(0)
}

// Gap measures the longest time between two beats. It uses the wall clock, because CRIU's time namespace hides the
// pause from the monotonic clock. It is not safe for concurrent use.
type Gap struct {
	last    time.Time
	longest time.Duration
	recent  time.Duration
}

// Beat records a sign of life.
func (g *Gap) Beat() {
	now := time.Now().Round(0) // without the monotonic reading
	if !g.last.IsZero() {
		g.longest, g.recent = max(g.longest, now.Sub(g.last)), max(g.recent, now.Sub(g.last))
	}
	g.last = now
}

// LongestMS returns the longest time between two beats so far, in milliseconds.
func (g *Gap) LongestMS() float64 { return float64(g.longest.Microseconds()) / 1000 }

// RecentMS returns the longest time between two beats since it was last asked, in milliseconds.
func (g *Gap) RecentMS() float64 {
	recent := g.recent
	g.recent = 0
	return float64(recent.Microseconds()) / 1000
}

// Every limits an action to once per Period. A Period of 0 disables it.
type Every struct {
	Period time.Duration
	next   time.Time
}

// Do calls f if Period has passed since it last did.
func (e *Every) Do(f func()) {
	if e.Period == 0 || time.Now().Before(e.next) {
		return
	}
	e.next = time.Now().Add(e.Period)
	f()
}
