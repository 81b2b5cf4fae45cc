package fleet

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/wait"
)

const (
	// LongSilent is how long a host must be silent before a failure to connect to it counts as its answer.
	LongSilent = 10 * time.Second
	// A host that has fallen silent is pinged every second for a while, so that a recovery of its workloads need not
	// wait for a ping.
	pingAgain = time.Second
	pingFor   = time.Hour
	pingHolds = 2 * time.Second
)

// pings records when connecting to each silent host last failed.
type pings struct {
	mu     sync.Mutex
	closed map[string]time.Time // by host
}

func (p *pings) note(host string, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil {
		p.closed = map[string]time.Time{}
	}
	p.closed[host] = at
}

// justClosed reports whether connecting to a host failed a moment ago.
func (p *pings) justClosed(host string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.closed[host]) < pingHolds
}

// Run pings hosts that have fallen silent, until ctx is done.
func (f *Fleet) Run(ctx context.Context) {
	tick := time.NewTicker(pingAgain)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var tries sync.WaitGroup
		for _, h := range f.fallenSilent(time.Now()) {
			tries.Go(func() {
				if !f.node.TakesConnections(ctx, h.Address) && ctx.Err() == nil {
					f.pings.note(h.Name, time.Now())
				}
			})
		}
		tries.Wait()
	}
}

// fallenSilent returns the hosts to ping: those with protected workloads that will have been silent for LongSilent
// before a ping's result expires. It omits hosts silent for more than pingFor.
func (f *Fleet) fallenSilent(now time.Time) (all []record.Host) {
	f.node.Read(func(s *record.State) {
		for name, h := range s.Hosts {
			silent := f.SilentFor(name, now)
			if silent < LongSilent-pingHolds || silent > pingFor {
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
func (f *Fleet) hostAnswers(ctx context.Context, h record.Host) bool {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	if now := time.Now(); f.SilentFor(h.Name, now) >= LongSilent {
		if f.pings.justClosed(h.Name, now) {
			return false
		}
		go func() {
			if !f.node.TakesConnections(ctx, h.Address) {
				cancel()
			}
		}()
	}
	_, err := f.Worker(h).Host(ctx)
	return !node.Unsure(err)
}

// FallsSilent waits until a host counts as silent or reports again, because it may have died a moment ago.
func (f *Fleet) FallsSilent(ctx context.Context, host string) bool {
	for last := f.Report(host).At; f.Report(host).At.Equal(last); {
		if f.Silent(host, time.Now()) {
			return true
		}
		if !wait.Sleep(ctx, node.PingEvery) {
			return false
		}
	}
	return false
}

// IsOff refuses to treat a host as switched off if it has reported recently or answers now.
func (f *Fleet) IsOff(ctx context.Context, name string) error {
	h, err := f.node.Host(name)
	if err != nil {
		return err
	}
	alive := errs.New(errs.Refused, "host %s answers: it is not off", name).WithNext("drover drain %s, then drover rm host/%s", name, name)
	if f.doubled(name) {
		why := twoMachines(name)
		return errs.New(errs.Refused, "%s", why.Text).WithNext("%s", why.Command)
	}
	if !f.Silent(name, time.Now()) {
		if f.Report(name).At.IsZero() {
			return errs.New(errs.Unavailable, "it is not known yet whether host %s answers: %s has just begun to lead", name, f.node.Name).WithNext("try again in %s", Silence)
		}
		return alive
	}
	if f.hostAnswers(ctx, h) { // its heartbeats may have ceased, and it lives
		return alive
	}
	return nil
}
