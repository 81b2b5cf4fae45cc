package network

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// Prober runs Holder for the full AnswersTake, and lets a later caller share a probe that is still listening. A recovery
// asks twice in quick succession: briefly before its verdict, and in full during the restore. The zero value is ready,
// and it is safe for concurrent use.
type Prober struct {
	holder func(ctx context.Context, link string, address netip.Prefix, wait time.Duration) (string, error) // nil is Holder

	mu        sync.Mutex
	listening map[probed]*probe
}

type probed struct {
	link    string
	address netip.Prefix
}

type probe struct {
	done   chan struct{} // closed when holder and err are set
	holder string
	err    error
}

// Glance starts a full probe for a later call of Holder, and returns the result of a short one. The short one is
// separate so that wait counts from its question, which a busy host may send late.
func (p *Prober) Glance(ctx context.Context, link string, address netip.Prefix, wait time.Duration) (string, error) {
	p.start(context.WithoutCancel(ctx), probed{link, address})
	return p.ask(ctx, probed{link, address}, wait)
}

func (p *Prober) ask(ctx context.Context, what probed, wait time.Duration) (string, error) {
	if p.holder != nil {
		return p.holder(ctx, what.link, what.address, wait)
	}
	return Holder(ctx, what.link, what.address, wait)
}

// Holder returns the result of the probe that is listening for the address, or else of a new one.
func (p *Prober) Holder(ctx context.Context, link string, address netip.Prefix) (string, error) {
	p.mu.Lock()
	one := p.listening[probed{link, address}]
	p.mu.Unlock()
	if one == nil {
		one = p.start(context.WithoutCancel(ctx), probed{link, address})
	}
	select {
	case <-one.done:
		return one.holder, one.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (p *Prober) start(ctx context.Context, what probed) *probe {
	one := &probe{done: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listening == nil {
		p.listening = map[probed]*probe{}
	}
	p.listening[what] = one
	go func() {
		defer close(one.done)
		one.holder, one.err = p.ask(ctx, what, AnswersTake)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.listening[what] == one {
			delete(p.listening, what)
		}
	}()
	return one
}
