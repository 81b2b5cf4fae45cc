package year

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/engine/conns"
	"drover/internal/linux/osfile"
	"drover/testenv/host"
)

// client writes numbers to a ledger, and notes those that it acknowledges.
type client struct {
	definition
	desk  *host.Host
	lines []*line // each write takes the next; empty after an error
	sent  int

	mu    sync.Mutex
	notes []note
}

type note struct {
	number             string
	sent, acknowledged time.Time
}

// line is a connection to a ledger.
type line struct {
	net.Conn
	answers *bufio.Reader
}

func (c *client) dial(ctx context.Context) (*line, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := c.desk.Dial(ctx, "tcp", c.address+":"+c.port)
	if err != nil {
		return nil, err
	}
	return &line{conn, bufio.NewReader(conn)}, nil
}

func (l *line) ask(question string) (string, error) {
	l.SetDeadline(time.Now().Add(2 * time.Second))
	fmt.Fprintln(l, question)
	said, err := l.answers.ReadString('\n')
	return strings.TrimSpace(said), err
}

// crowds has the workloads whose clients keep so many connections that moves and restore points carry them.
var crowds = map[string]int{"job": conns.Least + 8, "db": conns.Least + 8}

func (c *client) hangUp() {
	osfile.CloseAll(c.lines)
	c.lines = nil
}

// write sends the next number.
func (c *client) write(ctx context.Context) {
	for len(c.lines) < max(1, crowds[c.name]) {
		l, err := c.dial(ctx)
		if err != nil {
			c.hangUp()
			return
		}
		c.lines = append(c.lines, l)
	}
	c.sent++
	n := note{number: strconv.Itoa(c.sent), sent: time.Now()}
	if said, err := c.lines[c.sent%len(c.lines)].ask(n.number); err != nil || said != n.number {
		c.hangUp()
		return
	}
	n.acknowledged = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notes = append(c.notes, n)
}

// answered reports whether a write that was sent after that time has been acknowledged.
func (c *client) answered(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.notes) > 0 && c.notes[len(c.notes)-1].sent.After(since)
}

// audit returns the acknowledged writes that the ledger lacks, and forgets them.
func (c *client) audit(ctx context.Context) (lost []note, err error) {
	began := time.Now()
	l, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	all, err := l.ask("?")
	if err != nil {
		return nil, err
	}
	has := map[string]bool{}
	for number := range strings.FieldsSeq(all) {
		has[number] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notes = slices.DeleteFunc(c.notes, func(n note) bool {
		gone := n.acknowledged.Before(began) && !has[n.number]
		if gone {
			lost = append(lost, n)
		}
		return gone
	})
	return lost, nil
}

// last returns the last acknowledged write that fits, and that no audit has found lost.
func (c *client) last(fits func(note) bool) (_ note, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range slices.Backward(c.notes) {
		if fits(n) {
			return n, true
		}
	}
	return note{}, false
}

func (w *world) clientOf(name string) *client {
	return w.clients[slices.IndexFunc(w.clients, func(c *client) bool { return c.name == name })]
}
