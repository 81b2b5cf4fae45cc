package coordinator

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"drover/coordinator/drive"
	"drover/coordinator/record"
	"drover/internal/generation"
	"drover/internal/pki"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// lead holds the state that only the leader has, for one period of leadership. It starts empty and ends with its ctx.
type lead struct {
	ctx      context.Context
	presence *presence
	learning claims // hosts whose news is being recorded
	disputes claims // hosts that are being asked again; see settleDisputes
	drivers  *drive.Set
	dryRuns  claims // workloads of which a dry run is under way
	dryIDs   claims // the migration IDs of those dry runs
	starts   claims // workloads of which a tree is being started, restored or continued, or is asked for because of that
	// planWaits maps a plan's name to a map[int]reason.Reason: why each item waits, as of the plan's last decision.
	planWaits   sync.Map
	protections protections
	placements  chan struct{} // see placing
	drills      claims        // the IDs of those under way
	drillRooms  drillRooms
	knocks      knocks
	watching    watching
	leases      *leases
	directions  directions

	maintenanceWaits sync.Map     // a waitsAt by the maintenance's name
	voterBoots       sync.Map     // the last boot id of each coordinator, for when it answers late
	drainsNext       atomic.Value // see foresee
}

// leading returns the current lead, or errs.Unavailable if this coordinator is not the leader.
func (c *Coordinator) leading() (*lead, error) {
	if l := c.lead.Load(); l != nil {
		return l, nil
	}
	return nil, c.noLeader()
}

// leadWhenElected starts the leader's tasks when this coordinator is elected, and stops them when it steps down.
func (c *Coordinator) leadWhenElected(ctx context.Context) error {
	elected := false
	for {
		if !elected {
			select {
			case <-ctx.Done():
				return nil
			case elected = <-c.node.Leadership():
			}
			continue
		}
		term, revoke := context.WithCancel(ctx)
		var work sync.WaitGroup
		work.Go(func() { c.serveTerm(term) })
		select {
		case <-ctx.Done():
		case elected = <-c.node.Leadership(): // true after true: the lead was lost and won again
		}
		revoke()
		work.Wait()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // it was told to end, and did
		}
	}
}

// serveTerm runs the leader's tasks until ctx is done. They start once the record has all entries of earlier leaders.
func (c *Coordinator) serveTerm(ctx context.Context) {
	if c.cfg.Witness {
		c.passLeadOn(ctx)
		return
	}
	term := c.node.Term() // read first: Fresh then shows that no later leader came before this one
	for ; c.node.Fresh(ctx) != nil || term != c.node.Term(); term = c.node.Term() {
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	l := &lead{ctx: ctx, placements: make(chan struct{}, 1), presence: newPresence(time.Now())}
	l.leases = newLeases(term)
	l.directions.publish(c.addresses())
	l.drivers = drive.NewSet(refreshingLog{c.node, c, l}, hosts{c, l.presence}, pki.Coordinator(c.cfg.Name).String(), c.log)
	l.foresee(c.maintenanceRecords())
	c.lead.Store(l)
	c.log.Info("leading", "term", c.node.Term())
	var loops sync.WaitGroup
	for _, loop := range []func(context.Context, *lead){
		c.driveMigrations, c.admitMembers, c.raiseFormat, c.runPlans, c.protectWorkloads, c.knockAtSilent,
		c.runMaintenances, c.removeOldPlans, c.stopReplaced, c.endMutes,
		c.checkMajorities, c.recoverAutomatically, locator{c}.settle, locator{c}.directSilent,
	} {
		loops.Go(func() { loop(ctx, l) })
	}
	<-ctx.Done()
	c.lead.Store(nil)
	loops.Wait()
	c.log.Info("no longer leading")
}

func (c *Coordinator) driveMigrations(ctx context.Context, l *lead) { l.drivers.Run(ctx) }

// hosts reaches workers for the drivers.
type hosts struct {
	c        *Coordinator
	presence *presence
}

func (h hosts) Worker(host record.Host) workerapi.Worker { return h.c.worker(host) }
func (h hosts) Boot(name string) string                  { return h.presence.boot(name) }

// worker reaches a host's worker. A source that it opens gets the certificate of its transfer.
func (c *Coordinator) worker(h record.Host) workerapi.Worker {
	if c.cfg.Workers != nil {
		return permitting{c.cfg.Workers(c.pool, h), c}
	}
	return permitting{reach(c.pool, h, c.generation()), c}
}

func reach(pool *link.Pool, h record.Host, of uint64) workerapi.Worker {
	return workerapi.NewClient(generation.Stamped(pool.HTTP(h.Address, pki.Worker(h.Name).String()), of))
}
