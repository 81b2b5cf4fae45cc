package recovery

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"drover/internal/model/safety"
	"drover/testenv/host"
	"drover/testenv/witness"
)

// heard is every beat of a workload that a client has received, in that order.
type heard struct {
	mu    sync.Mutex
	beats []witness.Beat
}

// listen receives beats on a client's host until the test ends.
func listen(t testing.TB, client *host.Host, address string) *heard {
	t.Helper()
	conn, err := client.ListenPacket(t.Context(), "udp4", address)
	if err != nil {
		t.Fatal(err)
	}
	h, ended := &heard{}, make(chan error, 1)
	go func() { ended <- witness.Listen(conn, h.see) }()
	t.Cleanup(func() {
		conn.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return h
}

func (h *heard) see(b witness.Beat) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.beats = append(h.beats, b)
}

// begin forgets all beats.
func (h *heard) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.beats = nil
}

// last returns the last beat from a host that was received before an instant, a zero Beat if there is none.
func (h *heard) last(from string, before time.Time) (last witness.Beat) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.beats {
		if b.Host == from && b.Seen.Before(before) {
			last = b
		}
	}
	return last
}

// first returns the first beat from a host, a zero Beat if there is none.
func (h *heard) first(from string) witness.Beat {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.beats {
		if b.Host == from {
			return b
		}
	}
	return witness.Beat{}
}

// oneAnswers holds if clients have received no beat of the old host since an instant.
func (h *heard) oneAnswers(was, is string, since time.Time) error {
	last := h.last(was, time.Now())
	if err := safety.OneRuns([]safety.Copy{{Host: was, Runs: last.Seen.After(since)}, {Host: is, Runs: true}}); err != nil {
		return fmt.Errorf("%w: beat %s came %s too late; the first of the other was %s", err, last, last.Seen.Sub(since), h.first(is))
	}
	return nil
}
