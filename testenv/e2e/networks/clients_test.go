package networks

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// client repeats one step, and notes the longest time between two.
type client struct {
	what    string
	steps   atomic.Int64
	longest atomic.Int64
	failure atomic.Pointer[error]
	end     func()
}

func (s *site) repeat(what string, pause time.Duration, step func() error, c io.Closer) *client {
	cl := &client{what: what}
	ctx, cancel := context.WithCancel(s.t.Context())
	var loop sync.WaitGroup
	cl.end = func() {
		if cancel(); c != nil {
			c.Close()
		}
		loop.Wait()
	}
	s.t.Cleanup(cl.end)
	loop.Go(func() {
		tick := time.NewTicker(max(pause, time.Microsecond))
		defer tick.Stop()
		for last := time.Now(); ctx.Err() == nil; <-tick.C {
			if err := step(); err != nil {
				cl.failure.Store(&err)
				return
			}
			cl.longest.Store(max(cl.longest.Load(), int64(time.Since(last))))
			cl.steps.Add(1)
			last = time.Now()
		}
	})
	s.goOn(cl)
	return cl
}

// gap returns the longest wait since it was last asked.
func (c *client) gap() time.Duration { return time.Duration(c.longest.Swap(0)) }

// goOn fails the test unless each client takes some more steps.
func (s *site) goOn(all ...*client) {
	s.t.Helper()
	for _, c := range all {
		enough, began, logState := c.steps.Load()+5, time.Now(), sync.OnceFunc(s.logConnections)
		hosttest.Eventually(s.t, c.what+" goes on", func() bool {
			if time.Since(began) > stalledAfter {
				logState()
			}
			return c.steps.Load() >= enough || c.failure.Load() != nil
		})
		if err := c.failure.Load(); err != nil {
			s.t.Fatalf("%s has failed after %d steps: %v", c.what, c.steps.Load(), *err)
		}
	}
}

// stalledAfter is how long goOn waits before it logs the connections. When one has timed out, its socket is gone.
const stalledAfter = 20 * time.Second

// logConnections logs what each host knows of its connections, and its counters of dropped segments.
func (s *site) logConnections() {
	all := []*host.Host{s.Client}
	for _, m := range s.Workers {
		all = append(all, m.Host)
	}
	for _, h := range all {
		out, err := h.Run(s.t.Context(), "sh", "-c", "ss -tinoH state established; grep ESTABLISHED /proc/net/nf_conntrack; nstat -as; nft list ruleset")
		s.t.Logf("a client has stalled; %s has (%v):\n%s", h.Name, err, out)
	}
}

// ask connects to the server, and sends its first line.
func ask(ctx context.Context, from *host.Host, at, line string) (net.Conn, error) {
	c, err := from.Dial(ctx, "tcp", at)
	if err == nil {
		_, err = fmt.Fprintln(c, line)
	}
	return c, err
}

// reply returns the line with which the server answers one, or an error if that takes longer.
func (s *site) reply(from *host.Host, at, line string, within time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), within)
	defer cancel()
	c, err := ask(ctx, from, at, line)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(within))
	said, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(said), err
}

// reach waits until the server answers, and returns the address at which it sees the client.
func (s *site) reach(from *host.Host, at string) (seen string) {
	s.t.Helper()
	hosttest.Eventually(s.t, from.Name+" reaches "+at, func() bool {
		said, err := s.reply(from, at, "who", 300*time.Millisecond)
		seen, _, _ = net.SplitHostPort(said)
		return err == nil
	})
	return seen
}

// echoes sends messages that need several full segments, and compares what comes back.
func (s *site) echoes(what string, c net.Conn) *client {
	sent, got, n := make([]byte, 4000), make([]byte, 4000), uint64(0)
	return s.repeat(what, 2*time.Millisecond, func() error {
		n++
		binary.BigEndian.PutUint64(sent[len(sent)-8:], n)
		if _, err := c.Write(sent); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, got); err != nil || bytes.Equal(sent, got) {
			return err
		}
		return errors.New("the answer is wrong")
	}, c)
}

func (s *site) requests(from *host.Host, at string) *client {
	s.t.Helper()
	s.reach(from, at)
	c, err := ask(s.t.Context(), from, at, "echo")
	fixture.Check(s.t, err)
	return s.echoes("requests from "+from.Name+" to "+at, c)
}

func (s *site) download(from *host.Host, at string) *client {
	s.t.Helper()
	c, err := ask(s.t.Context(), from, at, "download 300")
	fixture.Check(s.t, err)
	b, offset := make([]byte, 64<<10), 0
	return s.repeat("a download from "+at+" to "+from.Name, 0, func() error {
		n, err := c.Read(b)
		for _, got := range b[:n] {
			if got != byte(offset%251) {
				return fmt.Errorf("byte %d is wrong", offset)
			}
			offset++
		}
		return err
	}, c)
}

func (s *site) newConnections(from *host.Host, at string) *client {
	return s.repeat("new connections from "+from.Name+" to "+at, 10*time.Millisecond, func() error {
		_, err := s.reply(from, at, "who", hosttest.Patience)
		return err
	}, nil)
}

// outgoing has the server, which from reaches at that address, open a connection to the client.
func (s *site) outgoing(from *host.Host, at string) (cl *client, seen string) {
	s.t.Helper()
	own := addressOf(s.Client)
	if strings.HasPrefix(at, "[") {
		own = sixOf(s.Client)
	}
	l, err := s.Client.Listen(s.t.Context(), "tcp", net.JoinHostPort(own, "0"))
	fixture.Check(s.t, err)
	defer l.Close()
	s.reach(from, at)
	if said, err := s.reply(from, at, "call "+l.Addr().String(), hosttest.Patience); err != nil || said != "<nil>" {
		s.t.Fatalf("the server cannot connect to the client: %s, %v", said, err)
	}
	c, err := l.Accept()
	fixture.Check(s.t, err)
	seen, _, _ = net.SplitHostPort(c.RemoteAddr().String())
	return s.echoes("a connection from "+at+" to the client", c), seen
}

// datagrams sends a thousand a second. lost stops that, and returns how many have not come back.
func (s *site) datagrams(from *host.Host, at string) (lost func() int) {
	s.t.Helper()
	c, err := from.Dial(s.t.Context(), "udp", at)
	fixture.Check(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	raw, err := c.(*net.UDPConn).SyscallConn()
	fixture.Check(s.t, err)
	fixture.Check(s.t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20) }))
	fixture.Check(s.t, err)
	var back sync.Map
	go func() {
		for b := make([]byte, 8); ; {
			if _, err := c.Read(b); err == nil {
				back.Store(binary.BigEndian.Uint64(b), true)
			} else if errors.Is(err, net.ErrClosed) {
				return
			}
		}
	}()
	sent := uint64(0)
	send := func() error {
		sent++
		_, _ = c.Write(binary.BigEndian.AppendUint64(nil, sent)) // one that is refused is lost
		return nil
	}
	sender := s.repeat("datagrams from "+from.Name+" to "+at, time.Millisecond, send, nil)
	return func() (missing int) {
		sender.end()
		last := sent
		hosttest.Eventually(s.t, "a datagram comes back", func() bool {
			_, ok := back.Load(sent)
			return ok && sent > last || send() != nil
		})
		for n := range last {
			if _, ok := back.Load(n + 1); !ok {
				missing++
			}
		}
		return missing
	}
}
