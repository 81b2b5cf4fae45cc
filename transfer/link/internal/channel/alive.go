package channel

import (
	"bufio"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

const (
	// DefaultKeepAlive is the default interval between keepalives.
	DefaultKeepAlive = time.Second
	// maxMissedKeepAlives is the number of silent intervals after which the peer counts as dead.
	maxMissedKeepAlives = 5

	keepAliveRequest = "keepalive@drover"
)

// readAhead is the size of the read buffer. Without it, SSH reads 4 KiB and then the rest of each packet.
const readAhead = 64 << 10

// Watched wraps the connection under SSH. It records when data last arrived and whether the connection has ended.
type Watched struct {
	net.Conn
	ahead *bufio.Reader // reads from below
	began time.Time
	heard atomic.Int64 // nanoseconds since began, on the monotonic clock
	lost  atomic.Bool
}

// Watch wraps c.
func Watch(c net.Conn) *Watched {
	w := &Watched{Conn: c, began: time.Now()}
	w.ahead = bufio.NewReaderSize(below{w}, readAhead)
	return w
}

// Read reads through the buffer. SSH calls it from one goroutine at a time.
func (w *Watched) Read(b []byte) (int, error) { return w.ahead.Read(b) }

// below is the unbuffered reader of a watched connection.
type below struct{ *Watched }

func (w below) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if n > 0 {
		w.heard.Store(int64(time.Since(w.began)))
	}
	if err != nil {
		w.lost.Store(true)
	}
	return n, err
}

// Close marks the connection as lost, and closes it.
func (w *Watched) Close() error {
	w.lost.Store(true)
	return w.Conn.Close()
}

func (w *Watched) silence() time.Duration { return time.Since(w.began) - time.Duration(w.heard.Load()) }

// KeepAlive sends keepalives and closes the connection if the peer is silent for too long. Any received data counts, so
// a link saturated with pages is not mistaken for a dead one. It returns when done is closed.
func KeepAlive(conn ssh.Conn, w *Watched, every time.Duration, done <-chan struct{}, dead func(silent time.Duration)) {
	beat := make(chan struct{}, 1)
	defer close(beat)
	go func() { // separate, because a write to a dead peer blocks
		for range beat {
			if _, _, err := conn.SendRequest(keepAliveRequest, false, nil); err != nil {
				return
			}
		}
	}()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if silent := w.silence(); silent > maxMissedKeepAlives*every {
			dead(silent)
			w.Close()
			return
		}
		select {
		case beat <- struct{}{}:
		default:
		}
	}
}
