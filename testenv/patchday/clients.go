package patchday

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/testenv/host"
)

const (
	rest     = 50 * time.Millisecond // between two requests of a client
	patience = time.Minute           // for one answer
)

// Addresses are those that move with the services, without a port. Box may be empty.
type Addresses struct{ Site, Box, Ring string }

// Seen is what one client has seen.
type Seen struct {
	Client     string
	Answers    int
	Outages    int           // runs of requests that failed
	LongestGap time.Duration // between two answers
	Wrong      error         // the first answer that was not the next count; the client has stopped there
	Failure    error         // of the last request that failed
}

func (s Seen) String() string {
	text := fmt.Sprintf("%-28s %5d answers, %d outages, longest gap %s", s.Client, s.Answers, s.Outages, s.LongestGap.Round(time.Millisecond))
	if s.Wrong != nil {
		text += "; " + s.Wrong.Error()
	}
	return text
}

// RingClient is the name of the only client whose service cannot move live.
const RingClient = "ring"

// client asks a service for its next count, over and over.
type client struct {
	name, address string
	keeps         bool // its connection
	ask           func(net.Conn) (count int, err error)
}

// Clients count at all services.
type Clients struct {
	stop    context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	seen []Seen
}

// Visit starts clients on a host. Call Stop when done.
func Visit(ctx context.Context, from *host.Host, at Addresses) *Clients {
	all := []client{
		{"site, one connection", at.Site + ":80", true, page("/a")},
		{"site, a connection each time", at.Site + ":80", false, page("/b")},
		{RingClient, at.Ring + ":7000", false, ticket},
	}
	if at.Box != "" {
		all = append(all, client{"container, one connection", at.Box + ":6380", true, increment})
	}
	c := &Clients{seen: make([]Seen, len(all))}
	ctx, c.stop = context.WithCancel(ctx)
	for i, one := range all {
		c.seen[i].Client = one.name
		c.running.Go(func() { c.count(ctx, from, one, &c.seen[i]) })
	}
	return c
}

func (c *Clients) count(ctx context.Context, from *host.Host, one client, seen *Seen) {
	var conn net.Conn
	hangUp := func() {
		if conn != nil {
			conn.Close()
			conn = nil
		}
	}
	defer hangUp()
	ask := func() (n int, err error) {
		if conn == nil {
			dialing, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			if conn, err = from.Dial(dialing, "tcp", one.address); err != nil {
				conn = nil
				return 0, err
			}
		}
		if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
			return 0, err
		}
		return one.ask(conn)
	}
	for t := (tally{answered: time.Now()}); seen.Wrong == nil && wait.Sleep(ctx, rest); {
		n, err := ask()
		if err != nil || !one.keeps {
			hangUp()
		}
		if ctx.Err() == nil {
			c.mu.Lock()
			t.note(seen, n, err)
			c.mu.Unlock()
		}
	}
}

// tally is what a client needs to judge the next answer.
type tally struct {
	last     int // count
	failed   int // requests since, each of which may have counted
	answered time.Time
}

func (t *tally) note(seen *Seen, n int, err error) {
	switch {
	case err != nil:
		if t.failed++; t.failed == 1 {
			seen.Outages++
		}
		seen.Failure = err
	case n <= t.last || n > t.last+1+t.failed:
		seen.Wrong = fmt.Errorf("it got %d after %d", n, t.last)
	default:
		seen.Answers, seen.LongestGap = seen.Answers+1, max(seen.LongestGap, time.Since(t.answered))
		*t = tally{last: n, answered: time.Now()}
	}
}

// Next waits for two more answers to each client, and returns what they have seen since the last call. It waits no
// longer than ctx, and not for a client that got a wrong answer.
func (c *Clients) Next(ctx context.Context) ([]Seen, error) {
	look := func() []Seen {
		c.mu.Lock()
		defer c.mu.Unlock()
		return slices.Clone(c.seen)
	}
	for i, before := range look() {
		for now := before; now.Wrong == nil && now.Answers < before.Answers+2; now = look()[i] {
			if !wait.Sleep(ctx, rest) {
				return look(), fmt.Errorf("the client %q gets no answer (%v): %w", now.Client, now.Failure, ctx.Err()) //nolint:errorlint // Failure may be nil
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(c.seen)
	for i, s := range all {
		c.seen[i] = Seen{Client: s.Client, Wrong: s.Wrong}
	}
	return all, nil
}

// Stop ends the clients.
func (c *Clients) Stop() {
	c.stop()
	c.running.Wait()
}

// Judge returns an error if an answer was wrong, or if there was an outage other than one for each cold move of ring.
func Judge(all []Seen, coldMoves int) error {
	for _, s := range all {
		switch {
		case s.Wrong != nil:
			return fmt.Errorf("the client %q: %w", s.Client, s.Wrong)
		case s.Outages > 0 && (s.Client != RingClient || s.Outages > coldMoves):
			return fmt.Errorf("the client %q had %d outages: %w", s.Client, s.Outages, s.Failure)
		}
	}
	return nil
}

// page asks the site, whose answer has the counts of redis and of PostgreSQL. It returns 0 if they differ.
func page(path string) func(net.Conn) (int, error) {
	return func(conn net.Conn) (int, error) {
		if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: shop\r\n\r\n", path); err != nil {
			return 0, err
		}
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return 0, err
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		cached, stored, _ := strings.Cut(string(body), " ")
		if answer.StatusCode != http.StatusOK {
			return 0, fmt.Errorf("the site says %s", answer.Status)
		}
		if err != nil || cached != stored {
			return 0, err
		}
		return strconv.Atoi(stored)
	}
}

func ticket(conn net.Conn) (int, error) {
	text, err := io.ReadAll(conn)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}

func increment(conn net.Conn) (n int, err error) {
	if _, err := io.WriteString(conn, "INCR n\r\n"); err != nil {
		return 0, err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.Trim(line, ":\r\n"))
}
