package linkserver

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"drover/internal/crypto/pki"
	"drover/transfer/link/internal/channel"
)

// backlog is how many channels of one type may wait for Accept.
const backlog = 64

// listener hands out the channels of one type, from all connections.
type listener struct {
	server *Server
	kind   string
	allow  func(pki.Principal) bool
	room   chan struct{} // one token per queued or reserved channel
	ready  chan *channel.Conn
	closed chan struct{}
	close  sync.Once
}

// Listener returns a net.Listener for one channel type. allow authorizes each channel and is called concurrently; a
// refused peer gets an error. Accept returns a *channel.Conn; see PeerOf and TransferOf.
//
// Listener panics if the type already has a listener. Closing the listener unregisters the type.
func (s *Server) Listener(channelType string, allow func(pki.Principal) bool) net.Listener {
	l := &listener{
		server: s, kind: channelType, allow: allow,
		room: make(chan struct{}, backlog), ready: make(chan *channel.Conn, backlog), closed: make(chan struct{}),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners[channelType] != nil {
		panic("link: a second listener for " + channelType) //nolint:forbidigo // a mistake in the program, at its start
	}
	s.listeners[channelType] = l
	return l
}

func (s *Server) listenerOf(channelType string) *listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listeners[channelType]
}

func (s *Server) closeListeners() {
	s.mu.Lock()
	open := slices.Collect(maps.Values(s.listeners))
	s.mu.Unlock()
	for _, l := range open {
		l.Close()
	}
}

func (l *listener) reserve() bool {
	select {
	case l.room <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l *listener) unreserve() { <-l.room }

// deliver queues a channel for Accept. It never blocks, because the caller has called reserve.
func (l *listener) deliver(c *channel.Conn) {
	l.ready <- c
	select {
	case <-l.closed:
		l.drop()
	default:
	}
}

// Accept waits for the next channel.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed: // takes priority over a queued channel
		return nil, l.gone()
	default:
	}
	select {
	case c := <-l.ready:
		l.unreserve()
		return c, nil
	case <-l.closed:
		return nil, l.gone()
	}
}

func (l *listener) gone() error { return fmt.Errorf("accept %s: %w", l.kind, net.ErrClosed) }

// Close refuses new channels and closes the queued ones. Accepted channels stay open.
func (l *listener) Close() error {
	l.close.Do(func() {
		l.server.mu.Lock()
		delete(l.server.listeners, l.kind)
		l.server.mu.Unlock()
		close(l.closed)
		l.drop()
	})
	return nil
}

func (l *listener) drop() {
	for {
		select {
		case c := <-l.ready:
			l.unreserve()
			c.Close()
		default:
			return
		}
	}
}

// Addr returns the channel type, because a channel has no address.
func (l *listener) Addr() net.Addr { return addr(l.kind) }

type addr string

func (a addr) Network() string { return "ssh" }
func (a addr) String() string  { return string(a) }
