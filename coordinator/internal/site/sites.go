package site

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// maxBehind is how many unread changes a client that follows a recovery may have. A slower client must reconnect.
const maxBehind = 1024

// Sites is the recoveries of sites that a leader runs. They outlast their callers, and end with the term.
//
// The recoveries are not in the record, because an operator's declaration that a host is off must not be reused later
// without anyone watching. After a change of leader the client repeats its request, and the new leader finds in the
// record what is already done.
type Sites struct {
	lead    context.Context
	cluster Cluster

	mu   sync.Mutex
	runs map[string]*followed // by keyOf
}

// followed is a recovery under way, and those who follow it.
type followed struct {
	stop      context.CancelFunc
	latest    map[string]api.SiteResult    // by workload
	followers map[chan api.SiteResult]bool // closed at its end
	ended     chan struct{}
}

// New returns the Sites for a new leadership term. lead is done when the term ends.
func New(lead context.Context, c Cluster) *Sites {
	return &Sites{lead: lead, cluster: c, runs: map[string]*followed{}}
}

// Run returns when ctx is done and all recoveries have ended.
func (s *Sites) Run(ctx context.Context) {
	<-ctx.Done()
	s.mu.Lock() // no recovery can begin after this point
	runs := slices.Collect(maps.Values(s.runs))
	s.mu.Unlock()
	for _, r := range runs {
		<-r.ended
	}
}

// keyOf returns a key that is equal for all requests for the same recovery.
func keyOf(req api.SiteRequest) string {
	req.Off, req.Reason, req.Point = slices.Sorted(slices.Values(req.Off)), "", req.Point.UTC()
	text, _ := json.Marshal(req) // cannot fail: req was decoded from JSON
	return string(text)
}

// RecoverSite begins a recovery unless it is under way, and follows it to its end. See api.Calls.
func (s *Sites) RecoverSite(ctx context.Context, req api.SiteRequest, tell func(api.SiteResult) error) error {
	if err := req.Check(); err != nil {
		return err
	}
	names := api.Members(req.Groups)
	for _, name := range names {
		if _, err := s.cluster.Workload(ctx, name); err != nil {
			return err
		}
	}
	changes := make(chan api.SiteResult, len(names)+maxBehind)
	s.mu.Lock()
	r := s.runs[keyOf(req)]
	if r == nil && ctx.Err() == nil && s.lead.Err() == nil {
		r = s.beginLocked(ctx, req)
	}
	if r == nil {
		s.mu.Unlock()
		return errs.New(errs.Unavailable, "the recovery of the site has not begun").WithNext("repeat the command")
	}
	for _, name := range names {
		if now, ok := r.latest[name]; ok {
			changes <- now
		}
	}
	r.followers[changes] = true
	s.mu.Unlock()
	err := s.follow(ctx, changes, tell)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && !r.followers[changes] {
		return errs.New(errs.Unavailable, "the site is recovered faster than that is read").WithNext("repeat the command")
	}
	delete(r.followers, changes)
	return err
}

// follow passes each change to tell until the channel is closed.
func (s *Sites) follow(ctx context.Context, changes <-chan api.SiteResult, tell func(api.SiteResult) error) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case change, more := <-changes:
			if s.lead.Err() != nil { // do not report an interruption by the term's end as a result
				return errs.New(errs.Unavailable, "the leader has changed during the recovery of the site").
					WithNext("repeat the command: it goes on where it stopped")
			}
			if !more {
				return nil
			}
			if err := tell(change); err != nil {
				return err
			}
		}
	}
}

// beginLocked begins a recovery in the name of the caller in ctx.
func (s *Sites) beginLocked(ctx context.Context, req api.SiteRequest) *followed {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	r := &followed{stop, map[string]api.SiteResult{}, map[chan api.SiteResult]bool{}, make(chan struct{})}
	s.runs[keyOf(req)] = r
	go func() {
		defer stop()
		defer context.AfterFunc(s.lead, stop)()
		Recover(ctx, req, s.cluster, func(change api.SiteResult) { s.publish(r, change) })
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runs, keyOf(req))
		for changes := range r.followers {
			close(changes)
		}
		close(r.ended)
	}()
	return r
}

// publish passes a change to the followers. It drops those that would hold the recovery up.
func (s *Sites) publish(r *followed, change api.SiteResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.latest[change.Workload] = change
	for changes := range r.followers {
		select {
		case changes <- change:
		default:
			delete(r.followers, changes)
			close(changes)
		}
	}
}

// StopSite ends a recovery, if it is under way, and waits until it has ended.
func (s *Sites) StopSite(ctx context.Context, req api.SiteRequest) error {
	s.mu.Lock()
	r := s.runs[keyOf(req)]
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	r.stop()
	select {
	case <-r.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
