package recovery

import (
	"cmp"
	"context"
	"sync"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/wait"
	"drover/transfer/link"
)

// checkEvery is the least time between two checks of the majority. One check serves all hosts that wait for it.
const checkEvery = 20 * time.Millisecond

// leases is what a leader knows of leases and of automatic recoveries.
type leases struct {
	checks chan chan bool // requests to checkMajorities

	mu       sync.Mutex
	table    *LeaseTable
	troubles map[string]string   // by workload: why its host cannot enforce the lease
	progress map[string]*attempt // by workload
}

func newLeases(term uint64) *leases {
	return &leases{
		checks: make(chan chan bool), table: NewLeaseTable(term, time.Now()),
		troubles: map[string]string{}, progress: map[string]*attempt{},
	}
}

// Leases grants, renews and releases the leases of the calling host.
func (rc *Recovery) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	if req.Watchdog < 0 || req.Watchdog > time.Hour {
		return nil, errs.New(errs.Invalid, "a watchdog with a timeout of %s is of no use", req.Watchdog)
	}
	if !rc.stillLeads(ctx) {
		return nil, rc.node.NoLeader()
	}
	from, _ := link.PeerFrom(ctx)
	reply, news := rc.answerClaims(from.Name, req)
	if len(news) > 0 {
		// Record in the background, so that a lease renewal never waits for a disk write.
		rc.learning.Go(from.Name, func() { rc.fleet.Learn(rc.fleet.Lead, from.Name, news) })
	}
	return reply, nil
}

// answerClaims returns the reply to a host's request, and what the record should learn from it.
func (rc *Recovery) answerClaims(host string, req lease.Request) (reply lease.Reply, news []record.Change) {
	reply = lease.Reply{}
	coordinators := rc.node.Servers()
	rc.node.Read(func(s *record.State) {
		rc.leases.mu.Lock()
		defer rc.leases.mu.Unlock()
		now := time.Now()
		for _, claim := range req.Claims {
			w, known := s.Workloads[claim.Workload]
			if _, twice := reply[w.Name]; !known || twice {
				continue
			}
			if reply[w.Name] = rc.leases.table.Answer(w, host, claim, now); reply[w.Name].ID == 0 {
				continue
			}
			rc.leases.troubles[w.Name] = node.Short(claim.Trouble)
			appointment := rc.leases.table.Appointment(w, claim, rc.guarantors.choose(s, w, coordinators))
			if change := cmp.Or(appointment, LeaseConfirmation(w, claim, req.Watchdog)); change != nil {
				news = append(news, change)
			}
			answer := reply[w.Name]
			answer.Fallback = rc.leases.table.Fallback(*w.Lease, s.Hosts)
			if claim.Holds == 0 && !w.Lease.Confirmed && (appointment != nil || !rc.fleet.CanFailOver(w, now)) {
				answer = lease.Answer{} // a lease begins once a failover has a point, and with its guarantors
			}
			reply[w.Name] = answer
		}
	})
	return reply, news
}

// stillLeads says whether a majority, asked after this call began, knows of no newer leader.
func (rc *Recovery) stillLeads(ctx context.Context) bool {
	leads := make(chan bool, 1)
	select {
	case rc.leases.checks <- leads:
		return <-leads
	case <-ctx.Done():
	case <-rc.fleet.Lead.Done():
	}
	return false
}

// checkMajorities answers stillLeads until ctx is done.
func (rc *Recovery) checkMajorities(ctx context.Context) {
	for {
		var waiting []chan bool
		select {
		case <-ctx.Done():
			return
		case first := <-rc.leases.checks:
			waiting = append(waiting, first)
		}
		for more := true; more; {
			select {
			case next := <-rc.leases.checks:
				waiting = append(waiting, next)
			default:
				more = false
			}
		}
		leads := rc.askTerms(ctx)
		for _, answer := range waiting {
			answer <- leads
		}
		wait.Sleep(ctx, checkEvery)
	}
}

// askTerms asks the voters whether they are still in this leader's term. Raft's own check is not enough: it also counts
// replies that were already in flight, which may be older than a lease if the leader was paused.
func (rc *Recovery) askTerms(ctx context.Context) bool {
	servers, voters := rc.node.Servers(), 0
	answers := make(chan uint64, len(servers))
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		if voters++; s.Name == rc.node.Name {
			answers <- rc.node.Term()
			continue
		}
		go func() { // ends within a second
			st, _ := rc.members.AskPeer(ctx, s.Peer) // no answer is term 0
			answers <- st.Term
		}()
	}
	var terms []uint64
	for range voters {
		if terms = append(terms, <-answers); rc.leases.table.Leads(terms, voters) {
			return true
		}
	}
	return false
}

// LeaseReasons says what keeps a workload from running under its lease, or from being recovered automatically.
func (rc *Recovery) LeaseReasons(w record.Workload, now time.Time) []reason.Reason {
	if !w.Auto() {
		return nil
	}
	all := rc.leaseTroubles(w, now)
	if len(all) == 0 && w.Lease != nil && w.Lease.Confirmed {
		return rc.guarantors.risks(w)
	}
	return all
}

// leaseTroubles says what is wrong with a workload's lease now.
func (rc *Recovery) leaseTroubles(w record.Workload, now time.Time) []reason.Reason {
	rc.leases.mu.Lock()
	defer rc.leases.mu.Unlock()
	due, counts := rc.leases.table.Due(w)
	granted, trouble := rc.leases.table.Granted(w.Name), rc.leases.troubles[w.Name]
	var why reason.Reason
	switch a := rc.leases.progress[w.Name]; {
	case a != nil && a.why.Code != "":
		why = a.why
	case w.Lease == nil:
		return nil
	case counts && now.Sub(granted) > w.Lease.For/2:
		why = reason.New(reason.WaitsForExpiry,
			"host %s does not renew the lease of %s: at its end %[2]s is frozen there, then recovered elsewhere", w.Owner, w.Name)
		why.Since, why.Until, why.Command = granted.UTC(), due.UTC(), fleet.SeeWorker
	case trouble != "":
		why = reason.New(reason.LeaseRefused, "host %s cannot enforce the lease of %s: %s", w.Owner, w.Name, trouble).
			WithCommand("fix that, or do without: drover protect %s --auto=false", w.Name)
	case !counts && !rc.fleet.CanFailOver(w, now): // its lease begins with the first point, and other reasons say why there is none
		return nil
	case !counts:
		why = reason.New(reason.WaitsForLease, "%s is not recovered automatically until host %s has confirmed its lease",
			w.Name, w.Owner).WithCommand("if that lasts, see that the worker of %s runs and is of this release", w.Owner)
	default:
		return nil
	}
	return []reason.Reason{why}
}
