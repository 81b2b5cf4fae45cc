package coordinator

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/record"
)

const (
	// longSilent is the silence of a host after which one that takes no connection is not waited for.
	longSilent = 10 * time.Second
	// connectWithin is how long it may take to take one of several connections, of which one begins each knockEvery:
	// packets get lost.
	connectWithin = 500 * time.Millisecond
	knockEvery    = 100 * time.Millisecond
	// A host that has fallen silent is tried each second for a while: whoever recovers its workloads need not wait then.
	knockAgain = time.Second
	knockFor   = time.Hour
	knockHolds = 2 * time.Second
)

// knocks has when each silent host was last found to take no connection.
type knocks struct {
	mu     sync.Mutex
	closed map[string]time.Time // by host
}

func (k *knocks) note(host string, at time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed == nil {
		k.closed = map[string]time.Time{}
	}
	k.closed[host] = at
}

// justClosed says whether a host has taken no connection a moment ago.
func (k *knocks) justClosed(host string, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return now.Sub(k.closed[host]) < knockHolds
}

// knockAtSilent tries hosts that have fallen silent, until ctx is done.
func (c *Coordinator) knockAtSilent(ctx context.Context, l *lead) {
	tick := time.NewTicker(knockAgain)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var tries sync.WaitGroup
		for _, h := range c.fallenSilent(l, time.Now()) {
			tries.Go(func() {
				if !c.takesConnections(ctx, h.Address) && ctx.Err() == nil {
					l.knocks.note(h.Name, time.Now())
				}
			})
		}
		tries.Wait()
	}
}

// fallenSilent returns the hosts with protected workloads that have been silent for long, or will have been while
// a try holds, but not for too long.
func (c *Coordinator) fallenSilent(l *lead, now time.Time) (all []record.Host) {
	c.node.Read(func(s *record.State) {
		for name, h := range s.Hosts {
			silent := l.presence.silentFor(name, now)
			if silent < longSilent-knockHolds || silent > knockFor {
				continue
			}
			for _, has := range s.Owned(name) {
				if s.Workloads[has].Protection != nil {
					all = append(all, h)
					break
				}
			}
		}
	})
	return all
}

// hostAnswers asks a silent host whether it lives. It waits for the answer as long as for anybody's, if the host has been
// heard of lately or takes a connection.
func (c *Coordinator) hostAnswers(ctx context.Context, l *lead, h record.Host) bool {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	if now := time.Now(); l.presence.silentFor(h.Name, now) >= longSilent {
		if l.knocks.justClosed(h.Name, now) {
			return false
		}
		go func() {
			if !c.takesConnections(ctx, h.Address) {
				cancel()
			}
		}()
	}
	_, err := c.worker(h).Host(ctx)
	return !unsure(err)
}

// takesConnections says whether somebody takes one of several connections in time.
func (c *Coordinator) takesConnections(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	taken := make(chan struct{}, connectWithin/knockEvery+1)
	tick := time.NewTicker(knockEvery)
	defer tick.Stop()
	for {
		go func() {
			if conn, err := c.cfg.Dial(ctx, address); err == nil {
				conn.Close()
				taken <- struct{}{}
			}
		}()
		select {
		case <-taken:
			return true
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
}
