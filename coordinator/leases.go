package coordinator

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/failover"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/lease"
	"drover/internal/reason"
	"drover/internal/wait"
	"drover/transfer/link"
)

// checkEvery is the least time between two checks of the majority. One check serves all hosts that wait for it.
const checkEvery = 20 * time.Millisecond

// leases is what a leader knows of leases and of automatic recoveries.
type leases struct {
	checks chan chan bool // requests to checkMajorities

	mu       sync.Mutex
	table    *failover.Table
	troubles map[string]string   // by workload: why its host cannot enforce the lease
	progress map[string]*attempt // by workload
}

func newLeases(term uint64) *leases {
	return &leases{
		checks: make(chan chan bool), table: failover.NewTable(term, time.Now()),
		troubles: map[string]string{}, progress: map[string]*attempt{},
	}
}

// Leases grants, renews and releases the leases of the calling host.
func (c *Coordinator) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	if req.Watchdog < 0 || req.Watchdog > time.Hour {
		return nil, errs.New(errs.Invalid, "a watchdog with a timeout of %s is of no use", req.Watchdog)
	}
	if !l.stillLeads(ctx) {
		return nil, c.noLeader()
	}
	from, _ := link.PeerFrom(ctx)
	reply, news := c.answerClaims(l, from.Name, req)
	if len(news) > 0 {
		if release, free := l.learning.take("leases of " + from.Name); free {
			go func() { // ends with the lead; a renewal waits for no disk
				defer release()
				c.learn(l.ctx, from.Name, news)
			}()
		}
	}
	return reply, nil
}

// answerClaims returns the reply to a host's request, and what the record should learn from it.
func (c *Coordinator) answerClaims(l *lead, host string, req lease.Request) (reply lease.Reply, news []record.Change) {
	reply = lease.Reply{}
	c.node.Read(func(s *record.State) {
		l.leases.mu.Lock()
		defer l.leases.mu.Unlock()
		now := time.Now()
		for _, claim := range req.Claims {
			w, known := s.Workloads[claim.Workload]
			if _, twice := reply[w.Name]; !known || twice {
				continue
			}
			if reply[w.Name] = l.leases.table.Answer(w, host, claim, now); reply[w.Name].ID == 0 {
				continue
			}
			l.leases.troubles[w.Name] = short(claim.Trouble)
			if change := failover.Confirmation(w, claim, req.Watchdog); change != nil {
				news = append(news, change)
			}
		}
	})
	return reply, news
}

// stillLeads says whether a majority, asked after this call began, knows of no newer leader.
func (l *lead) stillLeads(ctx context.Context) bool {
	leads := make(chan bool, 1)
	select {
	case l.leases.checks <- leads:
		return <-leads
	case <-ctx.Done():
	case <-l.ctx.Done():
	}
	return false
}

// checkMajorities answers stillLeads until ctx is done.
func (c *Coordinator) checkMajorities(ctx context.Context, l *lead) {
	for {
		var waiting []chan bool
		select {
		case <-ctx.Done():
			return
		case first := <-l.leases.checks:
			waiting = append(waiting, first)
		}
		for more := true; more; {
			select {
			case next := <-l.leases.checks:
				waiting = append(waiting, next)
			default:
				more = false
			}
		}
		leads := c.askTerms(ctx, l)
		for _, answer := range waiting {
			answer <- leads
		}
		wait.Sleep(ctx, checkEvery)
	}
}

// askTerms asks the voters whether they are still in this leader's term. Raft's own check is not enough: it also counts
// replies that were already in flight, which may be older than a lease if the leader was paused.
func (c *Coordinator) askTerms(ctx context.Context, l *lead) bool {
	servers, voters := c.node.Servers(), 0
	answers := make(chan uint64, len(servers))
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		if voters++; s.Name == c.cfg.Name {
			answers <- c.node.Term()
			continue
		}
		go func() { // ends within a second
			st, _ := c.askPeer(ctx, s.Peer) // no answer is term 0
			answers <- st.Term
		}()
	}
	var terms []uint64
	for range voters {
		if terms = append(terms, <-answers); l.leases.table.Leads(terms, voters) {
			return true
		}
	}
	return false
}

// leaseReasons says what keeps a workload from running under its lease, or from being recovered automatically.
func (l *lead) leaseReasons(w record.Workload, now time.Time) []reason.Reason {
	if !w.Auto() {
		return nil
	}
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	due, counts := l.leases.table.Due(w)
	granted, trouble := l.leases.table.Granted(w.Name), l.leases.troubles[w.Name]
	var why reason.Reason
	switch a := l.leases.progress[w.Name]; {
	case a != nil && a.why.Code != "":
		why = a.why
	case w.Lease == nil:
		return nil
	case counts && now.Sub(granted) > w.Lease.For/2:
		why = reason.New(reason.WaitsForExpiry,
			"host %s does not renew the lease of %s: at its end %[2]s is frozen there, then recovered elsewhere", w.Owner, w.Name)
		why.Since, why.Until, why.Command = granted.UTC(), due.UTC(), seeWorker
	case trouble != "":
		why = reason.New(reason.LeaseRefused, "host %s cannot enforce the lease of %s: %s", w.Owner, w.Name, trouble).
			WithCommand("fix that, or do without: drover protect %s --auto=false", w.Name)
	case !counts:
		why = reason.New(reason.WaitsForLease, "%s is not recovered automatically until host %s has confirmed its lease",
			w.Name, w.Owner).WithCommand("if that lasts, see that the worker of %s runs and is of this release", w.Owner)
	default:
		return nil
	}
	return []reason.Reason{why}
}

// mayLease refuses a lease if the workload's host does not support leases.
func (l *lead) mayLease(w record.Workload) error {
	if said := l.presence.of(w.Owner); w.Auto() && !said.At.IsZero() && said.Facts.Format < 3 {
		return errs.New(errs.Unavailable, "host %s runs an older release, which knows no leases", w.Owner).
			WithNext("upgrade it, or leave out --auto")
	}
	return nil
}
