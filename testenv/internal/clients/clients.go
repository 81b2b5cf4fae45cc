// Package clients keeps many connections from a test host to a server, and asks over some of them all the time.
package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// Protocol is a request, and the end of its answer.
type Protocol struct{ Request, End string }

// The protocols of nginx with an answer that has no body, and of redis.
var (
	HTTP  = Protocol{"GET / HTTP/1.1\r\nHost: test\r\n\r\n", "\r\n\r\n"}
	Redis = Protocol{"PING\r\n", "+PONG\r\n"}
)

// Ask sends the request and reads its answer.
func (p Protocol) Ask(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(hosttest.Patience)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, p.Request); err != nil {
		return err
	}
	var answer [512]byte
	for have := 0; !bytes.HasSuffix(answer[:have], []byte(p.End)); {
		n, err := conn.Read(answer[have:])
		if have += n; err != nil || have == len(answer) {
			return fmt.Errorf("the connection from %s has got %q: %w", conn.LocalAddr(), answer[:have], err)
		}
	}
	return nil
}

// Clients are connections to one server.
type Clients struct {
	protocol Protocol
	conns    []net.Conn
	end      context.CancelFunc
	asking   sync.WaitGroup

	mu      sync.Mutex
	failed  error
	longest time.Duration
}

// Connect opens n connections, each of which has asked once. The caller closes the result.
func Connect(ctx context.Context, from *host.Host, address string, p Protocol, n int) (*Clients, error) {
	c := &Clients{protocol: p, end: func() {}}
	for range n {
		conn, err := from.Dial(ctx, "tcp", address)
		if err == nil {
			c.conns = append(c.conns, conn)
			err = errors.Join(conn.(*net.TCPConn).SetKeepAlive(false), p.Ask(conn))
		}
		if err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// Activate makes n connections ask once in each period, evenly spread, until Check or Close.
func (c *Clients) Activate(n int, period time.Duration) {
	var ctx context.Context
	ctx, c.end = context.WithCancel(context.Background())
	for i := range n {
		conn := c.conns[i*len(c.conns)/n]
		c.asking.Go(func() {
			for pause := period * time.Duration(i) / time.Duration(n); wait.Sleep(ctx, pause); {
				begun := time.Now()
				err := c.protocol.Ask(conn)
				took := time.Since(begun)
				c.mu.Lock()
				c.longest, pause = max(c.longest, took), period-took%period
				if err != nil && c.failed == nil {
					c.failed = err
				}
				c.mu.Unlock()
				if err != nil {
					return
				}
			}
		})
	}
}

// Check ends the activity, and asks once over every connection. It returns the first failure, and the longest wait since
// Activate.
func (c *Clients) Check() (longest time.Duration, err error) {
	c.end()
	c.asking.Wait()
	longest, err, c.longest = c.longest, c.failed, 0
	for _, conn := range c.conns {
		if err == nil {
			err = c.protocol.Ask(conn)
		}
	}
	return longest, err
}

// Close closes the connections.
func (c *Clients) Close() {
	c.end()
	for _, conn := range c.conns {
		conn.Close()
	}
	c.asking.Wait()
}
