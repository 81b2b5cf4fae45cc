package cgroup

import (
	"sync/atomic"
	"time"

	"drover/engine/calls"
	"drover/internal/linux/freezer"
	"drover/internal/linux/proc"
)

// pulsePeriod is the length of one freeze-and-run cycle. It is short enough to delay a request no more than a slow disk
// would, and long enough to make freezing a few hundred threads cheap in comparison.
const pulsePeriod = 50 * time.Millisecond

// pulses freezes a group for part of each period, from a goroutine. If this process dies, the group may be left frozen.
type pulses struct {
	group   Group
	freeze  *calls.Freeze
	percent atomic.Int64
	stop    chan struct{}
	stopped chan struct{}
}

func startPulses(g Group, r *calls.Resumer) *pulses {
	p := &pulses{group: g, freeze: r.Watching(), stop: make(chan struct{}), stopped: make(chan struct{})}
	go p.run()
	return p
}

// end stops the pulses and waits for the goroutine, which tries to leave the group thawed.
func (p *pulses) end() {
	close(p.stop)
	<-p.stopped
}

func (p *pulses) run() {
	defer close(p.stopped)
	defer p.freeze.Close()
	group := string(p.group)
	for {
		frozen := pulsePeriod * time.Duration(p.percent.Load()) / 100
		// Leave a group alone that somebody else froze. There is no need to wait for the freeze: after the write no
		// task runs user code.
		if p.freeze.Begin(); frozen > 0 && !freezer.Frozen(group) && freezer.Hold(group) == nil {
			p.wait(frozen)
			for p.freeze.Thaw(calls.Resumption{Cgroup: group, Pids: proc.InCgroup(group)}) != nil && freezer.Frozen(group) {
				if !p.wait(pulsePeriod) {
					return // Throttle.End thaws it or reports the error
				}
			}
		}
		if !p.wait(pulsePeriod - frozen) {
			return
		}
	}
}

// wait returns after d, or at once and with false if the pulses are to end.
func (p *pulses) wait(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-p.stop:
		return false
	}
}
