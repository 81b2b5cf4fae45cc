package sockets

import (
	"maps"
	"sync"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/model/reason"
	"drover/worker/host"
	"drover/worker/network"
)

// Barriers keeps a host's barriers up until they are lifted. One in the host's network has a twin that no firewall can
// remove. The zero value is ready for use, and is safe for concurrent use.
type Barriers struct {
	mu     sync.Mutex
	up     map[string]*raised // by workload
	lifted map[string]bool
	fallen map[string]bool // those that Resume has found missing
}

type raised struct {
	Barrier
	rules map[string]int // in each chain
	twin  *nft.Twin
}

// Raise puts a barrier up. It is idempotent.
func (bs *Barriers) Raise(b Barrier) error {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return bs.addLocked(b).raise()
}

func (bs *Barriers) addLocked(b Barrier) *raised {
	if bs.up == nil {
		bs.up = map[string]*raised{}
	}
	if delete(bs.lifted, b.Workload); bs.up[b.Workload] == nil {
		bs.up[b.Workload] = &raised{Barrier: b}
	}
	return bs.up[b.Workload]
}

// Resume takes over a barrier that an earlier worker has raised, unless this one has lifted it. If it may have been
// lifted before, it is taken over only if it stands. Check completes it.
func (bs *Barriers) Resume(b Barrier, mayBeLifted bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.lifted[b.Workload] {
		return
	}
	rules, err := b.count()
	if len(rules) > 0 || !mayBeLifted {
		bs.addLocked(b)
	}
	if len(rules) == 0 && err == nil {
		if bs.fallen == nil {
			bs.fallen = map[string]bool{}
		}
		bs.fallen[b.Workload] = true
	}
}

// HasFallen reports whether a workload's barrier was missing when this worker took it over. Clients may have got in.
func (bs *Barriers) HasFallen(workload string) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return bs.fallen[workload]
}

// Lift removes a barrier, if it is up.
func (bs *Barriers) Lift(b Barrier) error {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if r := bs.up[b.Workload]; r != nil {
		r.twin.Lift()
	}
	if bs.lifted == nil {
		bs.lifted = map[string]bool{}
	}
	delete(bs.up, b.Workload)
	delete(bs.fallen, b.Workload)
	bs.lifted[b.Workload] = true
	return b.Lift()
}

// Check raises each barrier again that was removed or changed, and returns the problems that remain.
func (bs *Barriers) Check() (problems []reason.Reason) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for name, r := range bs.up {
		rules, err := r.count()
		if errs.KindOf(err) == errs.NotFound || len(rules) > 0 && maps.Equal(rules, r.rules) && (r.twin != nil || r.NetNS != "") {
			continue
		}
		if err := r.raise(); err != nil {
			problems = append(problems, host.Unrepaired("the barrier of "+name, err))
		}
	}
	return problems
}

// Close removes the barriers' twins (see nft.Twin). The barriers themselves stay.
func (bs *Barriers) Close() {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, r := range bs.up {
		r.twin.Lift()
	}
	bs.up = nil
}

func (r *raised) raise() (err error) {
	if r.twin == nil && r.NetNS == "" {
		r.twin, err = nft.NewTwin([]*nftables.Table{r.table()}, func(c *nftables.Conn, tables []*nftables.Table) ([]*nftables.Chain, error) {
			return r.fill(c, tables[0])
		})
		if err != nil {
			return errs.New(errs.Failed, "keep the clients of service %s out: %w", r.Workload, err)
		}
	}
	if err = r.Raise(); err == nil {
		r.rules, err = r.count()
	}
	return err
}

func (b Barrier) count() (rules map[string]int, err error) {
	err = network.Within(b.NetNS, func() (err error) {
		rules, err = nft.Count(b.table())
		return err
	})
	return rules, err
}
