// Package witness checks drover's guarantees from outside a tree. The tree (testenv/victims/heart) sends beats to a
// shared file and over the network. Two concurrent writers, a counter that goes back or repeats, and silence at the end
// are failures, which are reported with the preceding beats.
//
// Listen reads beats from the network, and Read from a file. Err returns the first violation.
package witness

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"drover/internal/model/safety"
)

// Beat is one sign of life of a tree.
type Beat struct {
	Host  string        // on which its writer runs, as it says
	Count uint64        // from 1, one more with each beat of the tree, wherever it runs
	Clock time.Duration // CLOCK_MONOTONIC of its writer's kernel
	Seen  time.Time     // by the witness; zero in a file
}

// String encodes a beat as one line.
func (b Beat) String() string { return fmt.Sprintf("%s %d %d", b.Host, b.Count, b.Clock.Nanoseconds()) }

// Parse reads a line that String wrote.
func Parse(line string) (b Beat, err error) {
	var ns int64
	if _, err := fmt.Sscanf(line, "%s %d %d", &b.Host, &b.Count, &ns); err != nil {
		return b, fmt.Errorf("%q is no beat: %w", line, err)
	}
	b.Clock = time.Duration(ns)
	return b, nil
}

// kept is how many beats before a failure are told with it.
const kept = 12

// Witness follows the beats of one tree. It is safe for concurrent use.
type Witness struct {
	// InOrder is set if beats arrive in order, as in a file. A missing beat is then a failure.
	InOrder bool

	mu    sync.Mutex
	trail []string // the newest beats
	last  Beat
	high  map[string]Beat // the newest of each host
	err   error
}

// See records and checks a beat.
func (w *Witness) See(b Beat) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.high == nil {
		w.high = map[string]Beat{}
	}
	if w.trail = append(w.trail, b.String()); len(w.trail) > kept {
		w.trail = w.trail[1:]
	}
	if err := w.judge(b); err != nil && w.err == nil {
		w.err = fmt.Errorf("%w; the beats before:\n  %s", err, strings.Join(w.trail, "\n  "))
	}
	w.last = b
	if h, ok := w.high[b.Host]; !ok || b.Count > h.Count {
		w.high[b.Host] = b
	}
}

// judge is what is wrong with a beat after those before it. A packet may be overtaken by another of the same writer,
// and by no other: a tree that moves stands still for longer than a packet takes.
func (w *Witness) judge(b Beat) error {
	for host, other := range w.high {
		if host != b.Host && other.Count >= b.Count && w.last.Host != b.Host {
			return safety.OneRuns([]safety.Copy{{Host: host, Runs: true}, {Host: b.Host, Runs: true}})
		}
	}
	had, known := w.high[b.Host]
	switch {
	case known && b.Count <= had.Count && b.Clock > had.Clock:
		return fmt.Errorf("the counter went back from %d to %d on %s", had.Count, b.Count, b.Host)
	case w.InOrder && w.last.Count != 0 && b.Count <= w.last.Count:
		return fmt.Errorf("the counter went back from %d on %s to %d on %s", w.last.Count, w.last.Host, b.Count, b.Host)
	case w.InOrder && w.last.Count != 0 && b.Count != w.last.Count+1:
		return fmt.Errorf("the counter went from %d to %d: something of the tree was lost", w.last.Count, b.Count)
	}
	return nil
}

// Err returns the first rule that was broken, nil if none was.
func (w *Witness) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Last returns the newest beat.
func (w *Witness) Last() Beat {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

// End returns Err, or an error if the last beat is older than limit, which means that the tree is dead.
func (w *Witness) End(now time.Time, limit time.Duration) error {
	if err := w.Err(); err != nil {
		return err
	}
	if last := w.Last(); now.Sub(last.Seen) > limit {
		return fmt.Errorf("it has not beaten for %s: last %s", now.Sub(last.Seen).Round(time.Millisecond), last)
	}
	return nil
}

// Listen takes beats from a network, one a packet, until conn is closed.
func (w *Witness) Listen(conn net.PacketConn) error { return Listen(conn, w.See) }

// Listen takes beats from a network, one a packet, until conn is closed.
func (t *Trace) Listen(conn net.PacketConn) error { return Listen(conn, t.See) }

// Listen gives see every beat that comes from a network, one a packet, until conn is closed.
func Listen(conn net.PacketConn, see func(Beat)) error {
	buf := make([]byte, 512)
	for {
		n, _, err := conn.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		b, err := Parse(string(buf[:n]))
		if err != nil {
			return err
		}
		b.Seen = time.Now()
		see(b)
	}
}

// Read reads the beats in a shared file. It ignores an unfinished last line.
func (w *Witness) Read(file io.Reader) error {
	r := bufio.NewReader(file)
	for {
		line, err := r.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		b, err := Parse(line)
		if err != nil {
			return err
		}
		w.See(b)
	}
}
