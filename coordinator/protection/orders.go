package protection

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/text"
	workerapi "drover/worker/api"
)

// propose records a change that was decided from a View. It ignores Conflict and NotFound: the record has
// changed meanwhile, and the next pass decides again.
func (pr *Protector) propose(ctx context.Context, change record.Change) error {
	if _, err := pr.node.Propose(ctx, pr.node.Self(), change); errs.KindOf(err) != errs.Conflict && errs.KindOf(err) != errs.NotFound {
		return err
	}
	return nil
}

// recordOrder records an order's point hosts before they can receive a point. It sets in p the order number, line and
// branch with which the points are to be marked.
func (pr *Protector) recordOrder(ctx context.Context, a Action, p *workerapi.Protection) error {
	if a.Change != nil {
		if _, err := pr.node.Propose(ctx, pr.node.Self(), a.Change); err != nil {
			return err
		}
	}
	w, err := pr.node.Workload(a.Workload)
	switch {
	case err != nil || w.Points == nil:
		return err
	case !w.Points.Names(a.Order.Epoch, a.Order.Hosts()):
		return errs.New(errs.Conflict, "%s has changed meanwhile", w.Name)
	}
	p.Order, p.Line, p.Branch = w.Points.Order, w.Line, w.Branch
	return nil
}

// recordHold records which hosts a workload's output waits for under an order, and returns the order's number. It
// returns 0 if the output is not to be held.
func (pr *Protector) recordHold(ctx context.Context, a Action) (uint64, error) {
	w, err := pr.node.Workload(a.Workload)
	if err != nil || w.Protection == nil || !w.Protection.HoldOutput {
		return 0, err
	}
	hold := record.OutputHold{Name: w.Name, Epoch: a.Order.Epoch, Hosts: a.Order.Hosts()}
	if !w.Output.Names(hold.Hosts) {
		if _, err := pr.node.Propose(ctx, pr.node.Self(), hold); err != nil {
			return 0, err
		}
		if w, err = pr.node.Workload(a.Workload); err != nil {
			return 0, err
		}
	}
	if !w.Output.Names(hold.Hosts) || w.Epoch != hold.Epoch {
		return 0, errs.New(errs.Conflict, "%s has changed meanwhile", w.Name)
	}
	return w.Output.Order, nil
}

const (
	protectTick  = time.Second      // hosts that fall silent or fill up do not change the record
	tellWithin   = 30 * time.Second // for one order about restore points
	moveWithin   = time.Hour        // for the restore points of one workload to go to another host
	moveAtOnce   = 2                // concurrent transfers of a workload's points between hosts
	tellAgain    = 5 * time.Second  // pause after a failed order, or one to end, move or drop points
	tellAtOnce   = 16               // concurrent orders
	checksAtOnce = 4                // concurrent checks of point hosts
	pointsPermit = 24 * time.Hour   // lifetime of the certificate for sending points to a point host
)

// protections holds the leader's orders about restore points, and their results.
type protections struct {
	mu     sync.Mutex
	told   map[string]Order         // by workload
	short  map[string]reason.Reason // by workload: why it has too few point hosts
	apart  map[string]reason.Reason // by workload: why its points are not taken together with those of its set
	failed map[string]reason.Reason // by workload: why its owner does not take points
	pauses map[Call]time.Time       // the earliest time at which each call may be repeated
	busy   node.Claims
	// stored sums up the points on each host, and departures follows those that leave one; see leaving.go.
	stored     map[string]stored
	departures map[Call]departure
	// troubles tracks the point hosts that cannot store points, and due lists the point hosts that the doctor should
	// check next; see hostchecks.go.
	troubles map[candidate]trouble
	due      []candidate
	// opinions holds the doctor's results for the candidate point hosts.
	opinions map[candidate]opinion
	asking   singleflight.Group // by candidate: the members of a set ask about each other
}

// reasons returns the problems of a workload's protection.
func (p *protections) reasons(name string) (all []reason.Reason) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, some := range []map[string]reason.Reason{p.failed, p.short} {
		if why, ok := some[name]; ok {
			all = append(all, why)
		}
	}
	return append(all, p.lacksLocked(name)...)
}

// sentTo returns the hosts that a workload's owner was last told to send its points to.
func (p *protections) sentTo(name string) (hosts []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, to := range p.told[name].To {
		hosts = append(hosts, to.Host)
	}
	return hosts
}

// whyApart returns a reason if a workload's restore points should be taken at the same instants as those of other
// workloads, and are not.
func (p *protections) whyApart(name string) []reason.Reason {
	p.mu.Lock()
	defer p.mu.Unlock()
	if why, ok := p.apart[name]; ok {
		return []reason.Reason{why}
	}
	return nil
}

// again forgets the refusals and failures concerning a workload's points, so that the order to take them is retried.
func (p *protections) again(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failed, name)
	delete(p.short, name)
	maps.DeleteFunc(p.opinions, func(of candidate, _ opinion) bool { return of.workload == name })
	maps.DeleteFunc(p.troubles, func(of candidate, _ trouble) bool { return of.workload == name })
	maps.DeleteFunc(p.pauses, func(call Call, _ time.Time) bool {
		return call.Workload == name && call.Do == Begin
	})
}

// Run tells the hosts which restore points to take and to keep, until ctx is done.
func (pr *Protector) Run(ctx context.Context) {
	tick := time.NewTicker(protectTick)
	defer tick.Stop()
	var orders sync.WaitGroup
	defer orders.Wait()
	calls, moves := make(chan struct{}, tellAtOnce), make(chan struct{}, moveAtOnce)
	doctors := make(chan struct{}, checksAtOnce)
	for {
		changed := pr.node.Changed()
		if pr.anyPoints() {
			for _, a := range pr.nextOrders() {
				release, free := pr.protections.busy.Take(a.Host + " " + a.Workload)
				if !free {
					continue
				}
				slots := calls
				if a.Do == Move {
					slots = moves
				}
				orders.Go(func() {
					defer release()
					select {
					case slots <- struct{}{}:
						defer func() { <-slots }()
						pr.tellOfPoints(ctx, a)
					case <-ctx.Done():
					}
				})
			}
		}
		for _, of := range pr.protections.askAgain(time.Now()) {
			if release, free := pr.protections.busy.Take("doctor " + of.host + " " + of.workload); free {
				orders.Go(func() {
					defer release()
					select {
					case doctors <- struct{}{}:
						defer func() { <-doctors }()
						pr.examineAgain(ctx, of)
					case <-ctx.Done():
					}
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
		}
	}
}

// anyPoints says whether any workload is protected, or anybody has restore points.
func (pr *Protector) anyPoints() (some bool) {
	pr.node.Read(func(s *record.State) {
		some = len(s.Discards) > 0
		for range s.Protected() {
			some = true
			break
		}
		for range s.Stored() {
			some = true
			break
		}
	})
	if some = some || pr.fleet.AnyPoints(); !some {
		pr.protections.mu.Lock()
		defer pr.protections.mu.Unlock()
		pr.protections.stored, pr.protections.due = nil, nil
	}
	return some
}

// nextOrders returns the orders to send now. It returns none until every host has had time to report to this leader.
func (pr *Protector) nextOrders() []Action {
	now := time.Now()
	view := pr.View(now)
	if view.Early() {
		return nil
	}
	actions, short := Next(view)
	p := &pr.protections
	p.mu.Lock()
	defer p.mu.Unlock()
	p.short, p.apart = sinceWhen(p.short, short, now), sinceWhen(p.apart, view.Apart(), now)
	p.surveyLocked(view)
	p.watchLocked(view)
	p.due = pr.dueLocked(view)
	for name := range p.failed {
		if w := view.Workloads[name]; w.Protection == nil || w.Ended() {
			delete(p.failed, name)
		}
	}
	maps.DeleteFunc(p.pauses, func(_ Call, until time.Time) bool { return !now.Before(until) })
	return slices.DeleteFunc(actions, func(a Action) bool {
		// Defer the order while one of its point hosts is busy with this workload: if that host is dropping the points, it
		// would drop a new one too.
		drops := slices.ContainsFunc(a.Order.To, func(to workerapi.Peer) bool { return p.busy.Taken(to.Host + " " + a.Workload) })
		drops = drops || a.Do == Move && p.busy.Taken(a.To.Host+" "+a.Workload)
		return drops || !p.pauses[a.Call].IsZero() || p.busy.Taken(a.Host+" "+a.Workload)
	})
}

// sinceWhen sets Since of each reason in all, to the time of the workload's reason in before, or else to now.
func sinceWhen(before, all map[string]reason.Reason, now time.Time) map[string]reason.Reason {
	for name, why := range all {
		if why.Since = before[name].Since; why.Since.IsZero() {
			why.Since = now.UTC()
		}
		all[name] = why
	}
	return all
}

// View returns the input for decisions about restore points. It has only the workloads that are protected, or
// whose points appear in a report or an order.
func (pr *Protector) View(now time.Time) View {
	v := View{Now: now, Workloads: map[string]record.Workload{}, Status: map[string]workload.Status{}}
	if ca, err := pr.members.Authority(); err == nil {
		v.Signer = ca.Fingerprint()
	}
	coordinators := pr.node.Servers()
	pr.node.Read(func(s *record.State) {
		names := slices.AppendSeq(slices.AppendSeq(pr.fleet.TakingPoints(), s.Protected()), s.Stored())
		v.Discards = s.Discards
		v.RecoveryKey = s.RecoveryKey
		v.Hosts = make(map[string]Host, len(s.Hosts))
		for name, h := range s.Hosts {
			said := pr.fleet.Report(name)
			v.Hosts[name] = Host{
				Name: name, Address: h.Address, Cordoned: h.Cordoned, Heard: said.At,
				Silent: pr.fleet.SilentFor(name, now), TooOld: pr.fleet.RefuseTooOld(name) != nil,
				DiskFree: said.Facts.DiskFree, Points: said.Facts.Points, Full: said.Facts.PointsFull,
				CRIU:              said.Facts.Engine.Version,
				NeededForMajority: pr.fleet.NeededForMajority(h, coordinators),
			}
			for _, kept := range said.Facts.Points { // those of a workload that the view lacks count as unexplained
				names = append(names, kept.Workload)
			}
		}
		p := &pr.protections
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.DeleteFunc(p.told, func(name string, _ Order) bool { _, ok := s.Workloads[name]; return !ok })
		v.Told, v.Refused = maps.Collect(maps.All(p.told)), p.refusedLocked(s.Workloads, now)
		for _, name := range slices.AppendSeq(names, maps.Keys(v.Told)) {
			if w, ok := s.Workloads[name]; ok {
				v.Workloads[name] = w
				if st, ok := pr.fleet.Status(w.Owner, name); ok && st.Epoch == w.Epoch {
					v.Status[name] = st
				}
			}
		}
	})
	return v
}

// tellOfPoints gives an order about restore points, and notes what came of it.
func (pr *Protector) tellOfPoints(ctx context.Context, a Action) {
	within := tellWithin
	if a.Do == Move {
		within = moveWithin
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if a.Do == Begin && pr.cannotRestore(ctx, a) {
		return // other hosts are chosen at once
	}
	a.Order.At = time.Now()
	a.Order.Until = a.Order.At.Add(pointsPermit)
	err := pr.carryOut(ctx, a)
	if w, _ := pr.node.Workload(a.Workload); a.Do == Begin && err != nil && w.Epoch != a.Order.Epoch {
		return // the failure says nothing about the next owner, which may have its order already
	}
	p := &pr.protections
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.told == nil {
		p.told, p.failed, p.pauses = map[string]Order{}, map[string]reason.Reason{},
			map[Call]time.Time{}
	}
	p.movedLocked(a.Call, err)
	if err != nil || a.Do != Begin && a.Do != Note {
		p.pauses[a.Call] = time.Now().Add(tellAgain)
	}
	switch {
	case a.Do == End && err == nil:
		delete(p.told, a.Workload)
	case a.Do != Begin:
	case err == nil:
		p.told[a.Workload] = a.Order
		delete(p.failed, a.Workload)
	default:
		why := reason.New(reason.PointsLate, "host %s takes no restore points of %s: %s", a.Host, a.Workload, err).
			WithCommand("%s", text.ForSnapshot(errs.NextOf(err)))
		if kind := errs.KindOf(err); kind == errs.Refused || kind == errs.Invalid {
			why.Code = reason.PointsRefused
		}
		if why.Since = p.failed[a.Workload].Since; why.Since.IsZero() {
			why.Since = time.Now().UTC()
		}
		p.failed[a.Workload] = why
		if told, stands := p.told[a.Workload]; stands {
			told.Doubtful = true
			p.told[a.Workload] = told
		}
	}
	if err != nil {
		pr.node.Log.Info("a host could not be told about restore points", "host", a.Host, "workload", a.Workload, "order",
			a.Do, "error", err)
	}
}

func (pr *Protector) carryOut(ctx context.Context, a Action) error {
	if err := pr.node.Fresh(ctx); err != nil { // a deposed leader must not give orders
		return err
	}
	if a.Do == Note {
		return pr.propose(ctx, a.Change)
	}
	h, err := pr.node.Host(a.Host)
	if err != nil {
		return err
	}
	if a.Do == Begin {
		p, err := pr.pointsOrder(h, a)
		if err == nil {
			err = pr.addKeys(ctx, a, &p)
		}
		if err == nil {
			err = pr.recordOrder(ctx, a, &p)
		}
		if err == nil {
			p.Hold, err = pr.recordHold(ctx, a)
		}
		if err != nil {
			return err
		}
		return pr.fleet.Worker(h).Protect(ctx, a.Workload, p)
	}
	still, _ := Next(pr.View(time.Now()))
	if !slices.ContainsFunc(still, func(b Action) bool { return a.Call == b.Call && a.To == b.To && a.Copy == b.Copy }) {
		return nil // the action was based on an outdated record
	}
	switch a.Do {
	case End:
		return pr.fleet.Worker(h).Unprotect(ctx, a.Workload)
	case Move:
		w, err := pr.node.Workload(a.Workload)
		if err != nil {
			return err
		}
		if !a.Copy {
			pr.verifyHeir(ctx, w, a.Host, a.To.Host)
		}
		to, err := pr.permitPoints(h, a.Workload, a.Epoch, a.To, pki.MovedPoints, moveWithin)
		if err != nil {
			return err
		}
		return pr.fleet.Worker(h).MovePoints(ctx, a.Workload, workerapi.PointsMove{Epoch: a.Epoch, To: to, Key: &w.PointsKey, Copy: a.Copy})
	}
	pr.node.Log.Info("restore points are dropped, as the record orders", "workload", a.Workload, "host", a.Host)
	return pr.fleet.Worker(h).DropPoints(ctx, a.Workload)
}

// pointsKey returns the key that encrypts a workload's restore points, and creates it on first use.
func (pr *Protector) pointsKey(ctx context.Context, name string) (keyring.Secret, error) {
	w, err := pr.node.Workload(name)
	if err != nil || w.PointsKey != nil {
		return w.PointsKey, err
	}
	key := keyring.NewSecret()
	_, err = pr.node.Propose(ctx, pr.node.Self(), record.PointsKey{Name: name, Key: key})
	return key, err
}

// pointsOrder returns a workload's protection as an order for its owner, with the permit for each point host.
func (pr *Protector) pointsOrder(owner record.Host, a Action) (workerapi.Protection, error) {
	out := workerapi.Protection{Epoch: a.Order.Epoch, Every: a.Order.Every, Keep: a.Order.Keep, With: a.Order.With}
	out.Offsite = a.Order.Offsite
	for _, to := range a.Order.To {
		permitted, err := pr.permitPoints(owner, a.Workload, a.Order.Epoch, to, pki.Points, time.Until(a.Order.Until))
		if err != nil {
			return out, err
		}
		out.To = append(out.To, permitted)
	}
	return out, nil
}

// permitPoints returns a point host with the permit that another host needs to send it a workload's restore points.
func (pr *Protector) permitPoints(
	from record.Host, name string, epoch migration.Epoch, to workerapi.Peer, direction string, ttl time.Duration,
) (workerapi.PointHost, error) {
	t := pki.Transfer{Migration: migration.ID(name), Epoch: epoch, Source: from.Name, Target: to.Host, Direction: direction}
	permit, err := pr.members.Permit(from, t, ttl, "restore points of "+name+" to "+to.Host)
	return workerapi.PointHost{Peer: to, Permit: permit}, err
}
