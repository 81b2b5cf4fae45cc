// Package views holds the code shared by a cluster's long-running clients: the page (web), the exporter (metrics) and
// the notifier (notify). They use an operator's key and the coordinators' ordinary API, and only display the reasons
// that they get.
//
// Start with Cluster.
package views

import (
	"context"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

const (
	// answerWithin bounds an overview. It is below Prometheus' default scrape timeout of 10 s.
	answerWithin = 8 * time.Second
	// headStart is how long a coordinator may take before the next one is asked as well.
	headStart = time.Second
)

// Cluster follows a cluster while its coordinators fail, join and change their leader. It is safe for concurrent use.
type Cluster struct {
	configured []string
	reach      func(address string) api.Coordinator

	mu        sync.Mutex
	addresses []string // the one that answered last comes first
}

// NewCluster returns the cluster of the coordinators at the addresses, of which there is at least one.
func NewCluster(addresses []string, reach func(address string) api.Coordinator) *Cluster {
	return &Cluster{configured: addresses, addresses: addresses, reach: reach}
}

// Coordinator returns the coordinator that gave the last overview.
func (c *Cluster) Coordinator() api.Coordinator { return c.reach(c.known()[0]) }

func (c *Cluster) known() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addresses
}

type answer struct {
	from     string
	overview api.Overview
	err      error
}

// Overview returns the first reply from a coordinator that knows a leader. If none does, it returns a reply without
// rows from one that has no leader.
func (c *Cluster) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	unasked := c.known()
	answers := make(chan answer, len(unasked))
	var best answer
	for open := len(unasked); open > 0; {
		if len(unasked) > 0 {
			go c.ask(ctx, unasked[0], q, answers)
			unasked = unasked[1:]
		}
		select {
		case <-time.After(headStart):
		case a := <-answers:
			if a.err == nil && a.overview.Cluster.Leader != "" {
				c.prefer(a.from, a.overview.Cluster.Coordinators)
				return a.overview, nil
			}
			// Prefer a refusal to a connection error, because it is more informative.
			if open--; best.from == "" || a.err == nil || best.err != nil && Transient(best.err) {
				best = a
			}
		}
	}
	if best.err != nil && Transient(best.err) {
		best.err = errs.New(errs.Unavailable, "no coordinator answers: %w", best.err).WithNext("drover status")
	}
	return best.overview, best.err
}

func (c *Cluster) ask(ctx context.Context, address string, q api.OverviewQuery, answers chan<- answer) {
	o, err := c.reach(address).Overview(ctx, q)
	if err != nil && ctx.Err() != nil {
		err = errs.New(errs.Unavailable, "%s timed out", address)
	}
	answers <- answer{address, o, err}
}

// prefer puts an address first, before those of the members and the configured ones.
func (c *Cluster) prefer(address string, members []api.CoordinatorState) {
	all := []string{address}
	add := func(a string) {
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	for _, m := range members {
		add(m.Address)
	}
	for _, a := range c.configured {
		add(a)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addresses = all
}

// Transient reports whether an error may go away by itself.
func Transient(err error) bool {
	return errs.KindOf(err) == errs.Unavailable || errs.KindOf(err) == errs.Timeout
}

// Snapshot is the whole fleet at one time.
type Snapshot struct {
	api.Overview
	Drills []api.Drill // newest first
}

// Snapshot reads every row. While nobody leads, it has only the cluster and its health.
func (c *Cluster) Snapshot(ctx context.Context) (s Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	if s.Overview, err = c.Overview(ctx, api.OverviewQuery{Rows: api.AllRows}); err != nil || s.Cluster.Leader == "" {
		return s, err
	}
	s.Drills, err = c.Coordinator().Drills(ctx, "")
	return s, err
}
