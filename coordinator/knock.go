package coordinator

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/record"
)

const (
	// longSilent is how long a host must be silent before a failure to connect to it counts as its answer.
	longSilent = 10 * time.Second
	// connectWithin is the time limit for connecting to a silent host. A new attempt starts every knockEvery, because
	// packets may be lost.
	connectWithin = 500 * time.Millisecond
	knockEvery    = 100 * time.Millisecond
	// A host that has fallen silent is probed every second for a while, so that a recovery of its workloads need not
	// wait for a probe.
	knockAgain = time.Second
	knockFor   = time.Hour
	knockHolds = 2 * time.Second
)

// knocks records when connecting to each silent host last failed.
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

// justClosed reports whether connecting to a host failed a moment ago.
func (k *knocks) justClosed(host string, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return now.Sub(k.closed[host]) < knockHolds
}

// knockAtSilent probes hosts that have fallen silent, until ctx is done.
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

// fallenSilent returns the hosts to probe: those with protected workloads that will have been silent for longSilent
// before a probe's result expires. It omits hosts silent for more than knockFor.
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

// hostAnswers asks a silent host whether it is alive. It waits for the full timeout only if the host reported recently
// or accepts a connection.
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

// takesConnections reports whether any of several attempts to connect to address succeeds in time.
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
