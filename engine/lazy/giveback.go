package lazy

import (
	"sync"
	"sync/atomic"
)

// maxAhead is by how many bytes the filling may run ahead of the giving back. workload.LeanMargin allows for it.
const maxAhead = 32 << 20

// giving is how far a pass has given back.
type giving struct {
	mu   sync.Mutex
	upTo atomic.Uint64 // Filler.placed when the last giving back that has ended began
}

// spare gives back what is in place, if memory is scarce.
func (p *pass) spare(m Sparing) {
	p.given.mu.Lock()
	defer p.given.mu.Unlock()
	placed := p.f.placed.Load()
	if scarce := p.f.config.Scarce; scarce == nil || scarce(p.all-min(p.done.Load(), p.all)) {
		m.GiveBack()
	}
	p.given.upTo.Store(placed)
}

// keepUp has the filler give back itself if its helper has fallen behind: the host may have no room for both copies.
func (p *pass) keepUp() {
	if m, ok := p.f.memory.(Sparing); ok && !p.f.config.Eager && p.f.placed.Load() > p.given.upTo.Load()+maxAhead {
		p.spare(m)
	}
}
