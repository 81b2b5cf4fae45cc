package transfertest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"drover/internal/wait"
)

// Network joins hosts by in-memory connections. Addresses have the form "name:port". As with TCP, a cut loses no data:
// writes and dials wait until it heals or the caller gives up.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	conns     map[*conn]struct{} // the dialing end of each connection, until both ends are closed
	cut       map[pair]bool
	delay     time.Duration
	room      int         // bytes that each direction of a connection holds
	changed   wait.Signal // fires when a link or a listener comes or goes
}

// pair identifies a link by its hosts, sorted.
type pair struct{ a, b string }

func link(a, b string) pair {
	if b < a {
		a, b = b, a
	}
	return pair{a, b}
}

// NewNetwork makes a network without delay.
func NewNetwork() *Network {
	return &Network{listeners: map[string]*listener{}, conns: map[*conn]struct{}{}, cut: map[pair]bool{}, room: buffered}
}

// Delay sets the one-way latency of later writes.
func (n *Network) Delay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// Room sets how many bytes each direction buffers, including those in flight, before a writer blocks.
func (n *Network) Room(bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.room = bytes
}

// Cut stops everything between two hosts, in both directions, until Heal.
func (n *Network) Cut(a, b string) { n.setCut(a, b, true) }

// Heal undoes Cut.
func (n *Network) Heal(a, b string) { n.setCut(a, b, false) }

func (n *Network) setCut(a, b string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := link(a, b)
	n.cut[l] = cut
	for c := range n.conns {
		if c.link == l {
			c.in.set(func(s *stream) { s.cut = cut })
			c.out.set(func(s *stream) { s.cut = cut })
		}
	}
	n.changed.Broadcast()
}

// Reset breaks every connection between two hosts, as when a router forgets them.
func (n *Network) Reset(a, b string) { n.reset(func(c *conn) bool { return c.link == link(a, b) }) }

// Kill simulates a power failure: it breaks a host's connections and closes its listeners.
func (n *Network) Kill(host string) {
	n.mu.Lock()
	var gone []*listener
	for address, l := range n.listeners {
		if hostOf(address) == host {
			delete(n.listeners, address)
			gone = append(gone, l)
		}
	}
	n.mu.Unlock()
	for _, l := range gone {
		l.shut()
	}
	n.reset(func(c *conn) bool { return c.link.a == host || c.link.b == host })
}

func (n *Network) reset(match func(*conn) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if match(c) {
			c.in.set(func(s *stream) { s.broken = true })
			c.out.set(func(s *stream) { s.broken = true })
		}
	}
}

// Listen opens "host:port".
func (n *Network) Listen(address string) (net.Listener, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[address] != nil {
		return nil, fmt.Errorf("listen at %s: the address is in use", address)
	}
	l := &listener{network: n, address: addr(address), calls: make(chan *conn, 128), closed: make(chan struct{})}
	n.listeners[address] = l
	n.changed.Broadcast()
	return l, nil
}

// From returns a host's dial function. Dialing fails at once without a listener, and blocks on a cut link.
func (n *Network) From(host string) func(ctx context.Context, address string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		at := link(host, hostOf(address))
		for {
			n.mu.Lock()
			changed := n.changed.Next()
			if !n.cut[at] {
				c, err := n.connectLocked(host, address)
				n.mu.Unlock()
				return c, err
			}
			n.mu.Unlock()
			if wait.On(ctx, changed) != nil {
				return nil, fmt.Errorf("dial %s: %w", address, ctx.Err())
			}
		}
	}
}

// connectLocked queues a new connection at the listener of address.
func (n *Network) connectLocked(from, address string) (net.Conn, error) {
	l := n.listeners[address]
	if l == nil {
		return nil, fmt.Errorf("dial %s: connection refused", address)
	}
	near, far := n.pair(from, address)
	select {
	case l.calls <- far:
	default:
		return nil, fmt.Errorf("dial %s: too many calls wait", address)
	}
	n.conns[near] = struct{}{}
	return near, nil
}

// pair makes both ends of a connection.
func (n *Network) pair(from, address string) (near, far *conn) {
	at := link(from, hostOf(address))
	there, back := newStream(n), newStream(n)
	near = &conn{network: n, link: at, in: back, out: there, local: addr(from + ":0"), remote: addr(address)}
	far = &conn{network: n, link: at, in: there, out: back, local: addr(address), remote: addr(from + ":0")}
	near.other, far.other = far, near
	return near, far
}

// forget records that one end has closed. It keeps the connection until both have, because the other end may be waiting
// for Heal.
func (n *Network) forget(c *conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.closed = true; c.other.closed {
		delete(n.conns, c)
		delete(n.conns, c.other)
	}
}

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

type addr string

func (addr) Network() string  { return "memory" }
func (a addr) String() string { return string(a) }

type listener struct {
	network *Network
	address addr
	calls   chan *conn
	closed  chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.calls:
		return c, nil
	case <-l.closed:
		return nil, fmt.Errorf("accept at %s: %w", l.address, net.ErrClosed)
	}
}

func (l *listener) shut() {
	l.once.Do(func() { close(l.closed) })
	for {
		select {
		case c := <-l.calls:
			c.Close()
		default:
			return
		}
	}
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	if l.network.listeners[string(l.address)] == l {
		delete(l.network.listeners, string(l.address))
	}
	l.network.mu.Unlock()
	l.shut()
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }
