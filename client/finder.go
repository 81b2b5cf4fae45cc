package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
)

const (
	// answerWithin is how long the coordinators may take to name the leader.
	answerWithin = 5 * time.Second
	// headStart is the delay before the next coordinator is asked too. If one fails, the next is asked at once.
	headStart = 400 * time.Millisecond
	// overviewWithin and overviewHeadStart are the same for an overview, which is more work. The limit is below
	// Prometheus' default scrape timeout of 10 s.
	overviewWithin    = 8 * time.Second
	overviewHeadStart = time.Second
)

// Finder finds a coordinator that knows the leader, while coordinators fail, join and hold elections. It is safe for
// concurrent use.
type Finder struct {
	configured []string
	reach      func(address string) api.Coordinator
	pool       *link.Pool // nil if the connections are the caller's

	mu        sync.Mutex
	addresses []string
}

// Open returns a Finder for the cluster in cfg. Unlike Dial it connects to nobody yet, so it works during an outage.
func Open(cfg Config) (*Finder, error) {
	if err := checkConfig(cfg, ""); err != nil {
		return nil, err
	}
	trust, err := pki.ParseTrust(cfg.Authority)
	if err != nil {
		return nil, errs.New(errs.Invalid, "configuration: authority: %w", err)
	}
	pool := link.NewPoolFor(link.AsOperator(trust, cfg.Identity))
	f := NewFinder(cfg.Coordinators, func(address string) api.Coordinator {
		return withHostNames(api.NewClient(pool.HTTP(address, pki.RoleCoordinator)))
	})
	f.pool = pool
	return f, nil
}

// NewFinder returns a Finder that calls coordinators through reach. It needs at least one address.
func NewFinder(addresses []string, reach func(address string) api.Coordinator) *Finder {
	return &Finder{configured: addresses, addresses: addresses, reach: reach}
}

// Close closes the connections of a Finder from Open.
func (f *Finder) Close() error {
	if f.pool == nil {
		return nil
	}
	return f.pool.Close()
}

// Addresses returns the coordinators in the order in which they are asked: the one found last, the configured ones, and
// others that the cluster reported.
func (f *Finder) Addresses() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.addresses)
}

// Coordinator returns the coordinator that was found last, or else the first one.
func (f *Finder) Coordinator() api.Coordinator { return f.reach(f.Addresses()[0]) }

// Find returns the first coordinator that answers and knows a leader. It fails as Dial does.
func (f *Finder) Find(ctx context.Context) (api.Coordinator, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	found, failed := f.search(headStart, func(address string) (api.Overview, error) {
		status, err := f.reach(address).Cluster(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			err = errs.New(errs.Unavailable, "%s does not answer", address)
		}
		return api.Overview{Cluster: status}, err
	})
	switch {
	case failed != nil && errors.Is(ctx.Err(), context.Canceled):
		return nil, errs.Wrap(ctx.Err(), "ask the cluster")
	case failed != nil:
		return nil, notFound(failed)
	}
	if err := found.Cluster.LeaderTooOld(); err != nil {
		return nil, err
	}
	return f.reach(found.from), nil
}

// Overview returns the first reply from a coordinator that knows a leader. If none does, it returns a reply without
// rows from one that has no leader.
func (f *Finder) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, overviewWithin)
	defer cancel()
	best, failed := f.search(overviewHeadStart, func(address string) (api.Overview, error) {
		o, err := f.reach(address).Overview(ctx, q)
		if err != nil && ctx.Err() != nil {
			err = errs.New(errs.Unavailable, "%s timed out", address)
		}
		return o, err
	})
	for _, a := range failed {
		// Prefer a refusal to a connection error, because it is more informative.
		if best.from == "" || a.err == nil || Transient(best.err) {
			best = a
		}
	}
	if Transient(best.err) {
		best.err = errs.New(errs.Unavailable, "no coordinator answers: %w", best.err).WithNext("drover status")
	}
	return best.Overview, best.err
}

// answer is one coordinator's reply to a search.
type answer struct {
	api.Overview
	from string
	err  error
}

// search asks the coordinators with staggered starts, so that a dead one causes little delay. It returns the first
// answer that names a leader, or else all the answers as failed.
func (f *Finder) search(stagger time.Duration, ask func(address string) (api.Overview, error)) (found answer, failed []answer) {
	unasked := f.Addresses()
	answers := make(chan answer, len(unasked))
	for all := len(unasked); len(failed) < all; {
		if len(unasked) > 0 {
			address := unasked[0]
			unasked = unasked[1:]
			go func() {
				o, err := ask(address)
				answers <- answer{o, address, err}
			}()
		}
		select {
		case <-time.After(stagger):
		case a := <-answers:
			if a.err == nil && a.Cluster.Leader != "" {
				f.remember(a)
				return a, nil
			}
			failed = append(failed, a)
		}
	}
	return answer{}, failed
}

// remember puts the coordinator that answered first in the order, and adds the members that it reported.
func (f *Finder) remember(a answer) {
	all := []string{a.from}
	add := func(address string) {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	for _, address := range f.configured {
		add(address)
	}
	for _, member := range a.Cluster.Coordinators {
		add(member.Address)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addresses = all
}
