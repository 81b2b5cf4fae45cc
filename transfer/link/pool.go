package link

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link/internal/channel"
)

// idleAfter is how long a Pool keeps a connection without channels.
const idleAfter = time.Minute

// closeDelay is how long a dedicated connection outlives its channel. The peer must see the channel close first, or it
// would report a lost connection.
const closeDelay = time.Second

// Option configures a Pool.
type Option func(*Pool)

// WithDial makes the Pool connect with d instead of TCP.
func WithDial(d DialFunc) Option { return func(p *Pool) { p.dial = d } }

// Pool keeps one connection per host, reconnects after a loss and closes idle connections. It is safe for concurrent
// use.
//
// A host is identified by its address and the expected peer: "worker:alpha", "coordinator:c1", or "coordinator" for any
// coordinator. Errors are errs.Forbidden if either end distrusts the other, and errs.Unavailable if the host is
// unreachable.
type Pool struct {
	dial  DialFunc
	every time.Duration
	ctx   context.Context // ends with Close
	end   context.CancelFunc

	mu      sync.Mutex
	cred    Credentials
	places  map[place]*pooled
	clients map[place]*http.Client
	running sync.WaitGroup
}

type place struct{ address, host string }

// pooled is a connection that is established or being established.
type pooled struct {
	made     chan struct{} // closed when client or err is set
	client   *client
	err      error
	channels int         // open or being opened
	idle     *time.Timer // runs while there are none
}

// NewPool makes a pool for a daemon.
func NewPool(id *pki.Identity, options ...Option) *Pool { return NewPoolFor(AsDaemon(id), options...) }

// NewPoolFor returns a pool that authenticates with cred.
func NewPoolFor(cred Credentials, options ...Option) *Pool {
	p := &Pool{cred: cred, dial: DialTCP, every: channel.DefaultKeepAlive, places: map[place]*pooled{}, clients: map[place]*http.Client{}}
	p.ctx, p.end = context.WithCancel(context.Background())
	for _, o := range options {
		o(p)
	}
	return p
}

// Become makes new channels authenticate as id. Open channels keep their connection, which closes with the last of
// them.
func (p *Pool) Become(id *pki.Identity) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cred = AsDaemon(id)
	for at, c := range p.places {
		delete(p.places, at)
		if c.channels == 0 {
			go c.hangUp()
		}
	}
	for _, c := range p.clients {
		c.CloseIdleConnections()
	}
}

// hangUp waits for the connection attempt and closes the connection.
func (c *pooled) hangUp() {
	if <-c.made; c.err == nil {
		c.client.conn.Close()
	}
}

func (p *Pool) credentials() Credentials {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cred
}

// Open opens a channel to a host and connects first if necessary.
func (p *Pool) Open(ctx context.Context, address, host, channelType string) (net.Conn, error) {
	at := place{address, host}
	for {
		c, fresh, err := p.reach(ctx, at)
		if err != nil {
			return nil, err
		}
		conn, err := c.client.open(ctx, channelType, func() { p.put(at, c) })
		if err == nil {
			return conn, nil
		}
		if refused := openError(err, c.client.peer, channelType); refused != nil {
			return nil, refused
		}
		p.forget(at, c)
		if fresh {
			return nil, errs.New(errs.Unavailable, "open %s to %s at %s: %w", channelType, host, address, err)
		}
		// The pooled connection has died. Retry on a new one.
	}
}

// OpenApart opens a channel on a dedicated connection, which closes with the channel. Its traffic delays no other
// channel, and several such channels are not limited by one window. It authenticates with cred instead of the pool's
// credentials.
func (p *Pool) OpenApart(ctx context.Context, cred Credentials, address, host, channelType string) (net.Conn, error) {
	c, err := connect(ctx, p.dial, cred, address, host, p.every)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(p.ctx, func() { c.conn.Close() })
	conn, err := c.open(ctx, channelType, func() {
		stop()
		time.AfterFunc(closeDelay, func() { c.conn.Close() })
	})
	if err == nil {
		return conn, nil
	}
	c.conn.Close()
	if refused := openError(err, c.peer, channelType); refused != nil {
		return nil, refused
	}
	return nil, errs.New(errs.Unavailable, "open %s to %s at %s: %w", channelType, host, address, err)
}

// reach is like get, but gives every caller a whole handshakeTimeout. An attempt that another caller began may time out
// although the host is back by now, because TCP retransmits its SYN at growing intervals.
func (p *Pool) reach(ctx context.Context, at place) (*pooled, bool, error) {
	own, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	c, fresh, err := p.get(ctx, at)
	var timeout net.Error
	if fresh || own.Err() != nil || !errors.As(err, &timeout) || !timeout.Timeout() {
		return c, fresh, err
	}
	c, fresh, again := p.get(own, at)
	if again != nil && own.Err() != nil && ctx.Err() == nil {
		return nil, fresh, err
	}
	return c, fresh, again
}

// get waits for the connection to a host and counts one channel on it. fresh reports that this call created it.
func (p *Pool) get(ctx context.Context, at place) (_ *pooled, fresh bool, _ error) {
	p.mu.Lock()
	if p.ctx.Err() != nil {
		p.mu.Unlock()
		return nil, false, errs.New(errs.Unavailable, "reach %s at %s: %w", at.host, at.address, net.ErrClosed)
	}
	c := p.places[at]
	if c == nil {
		c, fresh = &pooled{made: make(chan struct{})}, true
		p.places[at] = c
		p.running.Go(func() { p.keep(at, c) })
	}
	c.channels++
	if c.idle != nil {
		c.idle.Stop()
		c.idle = nil
	}
	p.mu.Unlock()
	select {
	case <-c.made:
		if c.err != nil {
			return nil, fresh, c.err
		}
		return c, fresh, nil
	case <-ctx.Done():
		p.put(at, c)
		return nil, fresh, ctx.Err()
	}
}

// keep connects and waits until the connection ends. It uses the pool's context, because several callers may be
// waiting.
func (p *Pool) keep(at place, c *pooled) {
	c.client, c.err = connect(p.ctx, p.dial, p.credentials(), at.address, at.host, p.every)
	if c.err != nil {
		p.forget(at, c) // first, so that a caller who tries again gets a new attempt
		close(c.made)
		return
	}
	close(c.made)
	select {
	case <-c.client.ended:
	case <-p.ctx.Done():
		c.client.conn.Close()
		<-c.client.ended
	}
	p.forget(at, c)
}

// put undoes the count of get.
func (p *Pool) put(at place, c *pooled) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.channels--
	if c.channels > 0 || p.ctx.Err() != nil {
		return
	}
	if p.places[at] != c { // it has been replaced
		go c.hangUp()
		return
	}
	c.idle = time.AfterFunc(idleAfter, func() {
		p.mu.Lock()
		idle := c.channels == 0
		if idle && p.places[at] == c {
			delete(p.places, at)
		}
		p.mu.Unlock()
		if !idle {
			return
		}
		c.hangUp()
	})
}

// forget removes c from the pool, so that the next caller reconnects.
func (p *Pool) forget(at place, c *pooled) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.places[at] == c {
		delete(p.places, at)
	}
	if c.idle != nil {
		c.idle.Stop()
	}
}

// Close closes every connection and returns when they have ended.
func (p *Pool) Close() error {
	p.mu.Lock()
	p.end()
	for _, c := range p.clients {
		c.CloseIdleConnections()
	}
	p.mu.Unlock()
	p.running.Wait()
	return nil
}
