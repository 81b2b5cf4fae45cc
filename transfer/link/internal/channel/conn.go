// Package channel has what both ends of a link share: an SSH channel as a net.Conn, keepalives, and the algorithms.
package channel

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
)

const (
	// chunk is the size of each of a Conn's four buffers (two per direction). It fits two maximum-size SSH packets.
	chunk = 64 << 10
	// linger is how long a closed Conn keeps sending buffered data.
	linger = 5 * time.Second
)

// Party is who is at the other end of a Conn.
type Party struct {
	Peer     pki.Principal
	Transfer *pki.Transfer // the scope of a transfer certificate; otherwise nil
	// Removed reports whether the server that has admitted the peer no longer accepts it. It is nil on the client.
	Removed func() bool
}

// Conn adapts an SSH channel to net.Conn. SSH channels have no deadlines, so one goroutine per direction moves the data
// through small buffers. Read and Write can then time out without losing or repeating a byte.
//
// Write returns once the data is buffered. Close sends the buffered data in the background. Read returns io.EOF if the
// peer closed the channel, and io.ErrUnexpectedEOF if the connection was lost.
type Conn struct {
	ch     ssh.Channel
	under  *Watched // the connection that the channel is on
	party  Party
	closed chan struct{}
	close  sync.Once
	over   chan struct{} // closed when the peer has closed the channel or the connection is lost
	torn   bool          // the connection was lost; valid once over is closed

	readBy, writeBy     *deadline
	readTurn, writeTurn chan struct{} // serialize Reads and Writes

	in, inFree   chan []byte
	rest, buffer []byte // the unread part and the whole of the current buffer
	readErr      error  // valid once in is closed

	out, outFree chan []byte
	outDone      chan struct{} // closed when nothing can be written any more
}

// New takes ownership of ch. It calls done when both ends have closed the channel or the connection is lost.
func New(ch ssh.Channel, reqs <-chan *ssh.Request, under *Watched, party Party, done func()) *Conn {
	c := &Conn{
		ch: ch, under: under, party: party,
		closed: make(chan struct{}), over: make(chan struct{}),
		readBy: newDeadline(), writeBy: newDeadline(),
		readTurn: make(chan struct{}, 1), writeTurn: make(chan struct{}, 1),
		in: make(chan []byte, 2), inFree: make(chan []byte, 2),
		out: make(chan []byte, 2), outFree: make(chan []byte, 2),
		outDone: make(chan struct{}),
	}
	for range cap(c.inFree) {
		c.inFree <- nil // allocated on first use; most channels carry little data
		c.outFree <- nil
	}
	go c.receive()
	go c.send()
	go func() {
		ssh.DiscardRequests(reqs) // returns when the peer closes, after which nothing is in flight
		c.torn = under.lost.Load()
		close(c.over)
		<-c.outDone
		done()
	}()
	return c
}

func (c *Conn) receive() {
	defer close(c.in)
	for {
		var b []byte
		select {
		case b = <-c.inFree:
		case <-c.closed:
			c.readErr = net.ErrClosed
			return
		}
		if b == nil {
			b = make([]byte, chunk)
		}
		n, err := c.ch.Read(b)
		if n > 0 {
			c.in <- b[:n] // never blocks: in has room for every buffer
		}
		if err != nil {
			c.readErr = c.ending(err)
			return
		}
	}
}

// ending distinguishes a close by the peer from a lost connection. SSH reports both as io.EOF.
func (c *Conn) ending(err error) error {
	if !errors.Is(err, io.EOF) {
		return err
	}
	select {
	case <-c.over:
	case <-c.closed:
		return net.ErrClosed
	}
	if c.torn {
		return io.ErrUnexpectedEOF
	}
	return io.EOF
}

// send writes buffered data until the channel ends or this side closes it.
func (c *Conn) send() {
	defer close(c.outDone)
	defer c.ch.Close()
	for {
		select {
		case b := <-c.out:
			if _, err := c.ch.Write(b); err != nil {
				return
			}
			c.outFree <- b[:cap(b)]
		case <-c.over:
			return
		case <-c.closed:
			for {
				select {
				case b := <-c.out:
					if _, err := c.ch.Write(b); err != nil {
						return
					}
				default:
					return
				}
			}
		}
	}
}

func (c *Conn) Read(p []byte) (int, error) {
	late := c.readBy.wait()
	if isClosed(late) {
		return 0, os.ErrDeadlineExceeded
	}
	select {
	case c.readTurn <- struct{}{}:
		defer func() { <-c.readTurn }()
	case <-late:
		return 0, os.ErrDeadlineExceeded
	case <-c.closed:
		return 0, net.ErrClosed
	}
	if len(c.rest) == 0 {
		select {
		case b, ok := <-c.in:
			if !ok {
				return 0, c.readErr
			}
			c.rest, c.buffer = b, b[:cap(b)]
		case <-late:
			return 0, os.ErrDeadlineExceeded
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	n := copy(p, c.rest)
	if c.rest = c.rest[n:]; len(c.rest) == 0 {
		c.inFree <- c.buffer
	}
	return n, nil
}

func (c *Conn) Write(p []byte) (n int, err error) {
	late := c.writeBy.wait()
	if isClosed(late) {
		return 0, os.ErrDeadlineExceeded
	}
	select {
	case c.writeTurn <- struct{}{}:
		defer func() { <-c.writeTurn }()
	case <-late:
		return 0, os.ErrDeadlineExceeded
	case <-c.closed:
		return 0, net.ErrClosed
	}
	for len(p) > 0 {
		select {
		case <-c.closed:
			return n, net.ErrClosed
		case <-c.outDone:
			return n, io.ErrClosedPipe
		default:
		}
		select {
		case b := <-c.outFree:
			if b == nil {
				b = make([]byte, chunk)
			}
			m := copy(b, p)
			c.out <- b[:m] // never blocks: out has room for every buffer
			n, p = n+m, p[m:]
		case <-late:
			return n, os.ErrDeadlineExceeded
		case <-c.closed:
			return n, net.ErrClosed
		case <-c.outDone:
			return n, io.ErrClosedPipe
		}
	}
	return n, nil
}

// Close ends the channel both ways.
func (c *Conn) Close() error {
	c.close.Do(func() {
		close(c.closed)
		// If the peer does not read, closing the channel unblocks the sending goroutine.
		t := time.AfterFunc(linger, func() { c.ch.Close() })
		go func() {
			<-c.outDone
			t.Stop()
		}()
	})
	return nil
}

// SetDeadline sets both deadlines. They apply to calls that begin later and to those under way.
func (c *Conn) SetDeadline(t time.Time) error {
	c.readBy.set(t)
	c.writeBy.set(t)
	return nil
}

// SetReadDeadline ends reads at t.
func (c *Conn) SetReadDeadline(t time.Time) error { c.readBy.set(t); return nil }

// SetWriteDeadline ends writes at t.
func (c *Conn) SetWriteDeadline(t time.Time) error { c.writeBy.set(t); return nil }

// LocalAddr returns the local address of the underlying connection.
func (c *Conn) LocalAddr() net.Addr { return c.under.LocalAddr() }

// RemoteAddr returns the remote address of the underlying connection.
func (c *Conn) RemoteAddr() net.Addr { return c.under.RemoteAddr() }

// PartyOf returns who is at the other end of the Conn that c is or wraps. A wrapper must have a NetConn method, like
// tls.Conn.
func PartyOf(c net.Conn) (Party, bool) {
	for {
		switch v := c.(type) {
		case *Conn:
			return v.party, true
		case interface{ NetConn() net.Conn }:
			c = v.NetConn()
		default:
			return Party{}, false
		}
	}
}
