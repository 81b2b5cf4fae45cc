package coordinator

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/discovery"
	"drover/coordinator/fleet"
	"drover/coordinator/health"
	"drover/coordinator/maintenances"
	"drover/coordinator/moves"
	"drover/coordinator/networks"
	"drover/coordinator/node"
	"drover/coordinator/operation"
	"drover/coordinator/plans"
	"drover/coordinator/protection"
	"drover/coordinator/rebuild"
	"drover/coordinator/recovery"
	"drover/coordinator/services"
	"drover/coordinator/status"
	"drover/internal/wait"
)

// lead is the parts that only the leader has, for one term. They start empty, and each uses only those above it.
type lead struct {
	fleet        *fleet.Fleet
	status       *status.Status
	local        *services.Inventories
	lifecycle    *services.Services
	moves        *moves.Moves
	discovery    *discovery.Discovery
	preparation  *services.Preparer
	networks     *networks.Networks
	heartbeats   *HeartbeatReceiver
	protection   *protection.Protector
	projects     *discovery.ComposeProjects
	archive      *recovery.Archive
	recovery     *recovery.Recovery
	drills       *recovery.Drills
	plans        *plans.Plans
	maintenances *maintenances.Maintenances
	takeover     *rebuild.Takeover
	backups      *rebuild.Backups
	health       *health.Health
	operations   *operation.Runner
	calls        api.Calls // answers from the parts above
}

// newLead returns the parts for a term that ends with ctx.
func (c *Coordinator) newLead(ctx context.Context, term uint64) *lead {
	n, l := c.node, &lead{}
	l.fleet = fleet.New(ctx, n, c.members, c.cfg.Workers, time.Now())
	l.status = status.New(n, l.fleet)
	l.local = services.NewInventories(n, l.fleet)
	l.lifecycle = services.New(n, l.fleet, l.status)
	l.lifecycle.RefuseOnlyCopies = l.local.RefuseOnlyCopies
	l.moves = moves.New(n, c.members, l.fleet, l.status, l.lifecycle)
	l.discovery = discovery.New(n, l.fleet, l.moves)
	l.preparation = services.NewPreparer(n, l.fleet, l.discovery.Rules, l.status.Invalidate)
	l.networks = networks.New(n, l.fleet)
	l.heartbeats = newHeartbeatReceiver(n, c.members, l.fleet, l.lifecycle, l.moves)
	l.protection = protection.New(n, c.members, l.fleet, l.status, l.moves)
	l.moves.SetPrelude(l.protection.BeforeMove)
	l.projects = &discovery.ComposeProjects{Node: n, Fleet: l.fleet, Lifecycle: l.lifecycle, Discovery: l.discovery, Protection: l.protection}
	l.moves.Projects = l.projects
	l.recovery = recovery.New(n, c.members, l.fleet, l.status, l.lifecycle, l.protection, term)
	l.archive = recovery.NewArchive(n, l.fleet, l.protection)
	l.status.Offsite, l.status.Fetching = l.protection.Offsite, l.archive.Fetching
	l.recovery.Archive = l.archive
	l.drills = recovery.NewDrills(n, l.fleet, l.status, l.protection, l.recovery)
	l.status.TrialOf = l.drills.TrialOf
	l.plans = plans.New(n, l.fleet, l.status, l.moves, l.drills, l.discovery)
	l.lifecycle.SuggestHost = l.plans.SuggestHost
	l.moves.SuggestHost = l.plans.SuggestHost
	l.maintenances = maintenances.New(n, c.members, l.fleet, l.status, l.plans, l.discovery, l.lifecycle)
	l.maintenances.Networks = l.networks
	l.maintenances.OwnCopies, l.status.OwnCopies = l.preparation.Warnings, l.preparation.HostReasons
	l.takeover = rebuild.NewTakeover(n, l.fleet, l.lifecycle)
	l.backups = rebuild.NewBackups(n, c.members, l.fleet, c.cfg.RecoveryKey)
	l.health = health.New(n, c.members, l.fleet, l.status, l.plans, l.maintenances)
	l.health.Reporters = append(l.health.Reporters, l.takeover.Report, l.backups.Report, l.projects.Report, l.protection.Report, l.networks.Report)
	l.status.Moves, l.status.Leases, l.status.Points = l.moves, l.recovery, l.protection
	l.operations = operation.New(ctx, c.API(), operationsLeader{n, l})
	l.calls = newService(c, l)
	return l
}

// receiver returns the part that processes heartbeats, or nil if this coordinator does not lead.
func (c *Coordinator) receiver() *HeartbeatReceiver {
	if l := c.lead.Load(); l != nil {
		return l.heartbeats
	}
	return nil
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
		c.members.PassLeadOn(ctx)
		return
	}
	term := c.node.Term() // read first: Fresh then shows that no later leader came before this one
	for ; c.node.Fresh(ctx) != nil || term != c.node.Term(); term = c.node.Term() {
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	if !c.members.AwaitPrevious(ctx) {
		return
	}
	l := c.newLead(ctx, term)
	c.lead.Store(l)
	c.node.Log.Info("leading", "term", c.node.Term())
	leadMembers := func(ctx context.Context) { c.members.Lead(ctx, l.fleet.LastFacts) }
	node.RunAll(ctx, leadMembers, l.fleet.Run, l.moves.Run, l.heartbeats.Run, l.protection.Run, l.recovery.Run,
		l.protection.KeepVerified, l.operations.Serve, l.plans.Run, l.maintenances.Run, l.health.Run, l.backups.Run, l.preparation.Run, l.projects.Run,
		l.local.Run, l.drills.KeepTried,
		l.preparation.KeepInStep, l.networks.ChangeOver,
		func(ctx context.Context) { // no new calls, even while the loops are still ending
			<-ctx.Done()
			c.lead.Store(nil)
		})
	c.node.Log.Info("no longer leading")
}
