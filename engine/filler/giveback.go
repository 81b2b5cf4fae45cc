package filler

import (
	"sync"
	"sync/atomic"
)

// maxAhead limits the bytes that are filled but whose source pages are not freed yet. workload.LeanMargin allows for
// it.
const maxAhead = 32 << 20

// giving tracks how far a pass has freed its source pages.
type giving struct {
	mu   sync.Mutex
	upTo atomic.Uint64 // Filler.placed at the start of the last completed spare
}

// spare frees the source of the filled pages if memory is scarce.
func (p *pass) spare(m Sparing) {
	p.given.mu.Lock()
	defer p.given.mu.Unlock()
	placed := p.f.placed.Load()
	if scarce := p.f.config.Scarce; scarce == nil || scarce(p.all-min(p.done.Load(), p.all)) {
		m.GiveBack()
	}
	p.given.upTo.Store(placed)
}

// keepUp frees source pages on the filling goroutine if giveBack has fallen behind. The host may not have enough memory
// for both copies.
func (p *pass) keepUp() {
	if m, ok := p.f.memory.(Sparing); ok && !p.f.config.Eager && p.f.placed.Load() > p.given.upTo.Load()+maxAhead {
		p.spare(m)
	}
}
