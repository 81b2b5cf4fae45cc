package plans

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	planTick     = time.Second // clocks, silent hosts and freed memory do not change the record
	startLimit   = time.Minute // for the doctor's inspection before one move
	heavyFiles   = 128 << 20   // volumes of at least this many bytes affect a plan's pacing
	marksAtOnce  = 100         // in one entry of the log
	planProposer = "plan:"     // before a plan's name, in the audit trail
)

// planner turns what plans call for into changes of the record and admissions, while this coordinator leads.
type planner struct {
	*Plans
	waker      waker
	claims     map[string][]Claim // by plan, from its last decision
	admissions sync.WaitGroup
	stirred    chan struct{} // has a value when an admission has ended

	mu       sync.Mutex
	findings map[string]*findings // by plan
	starting map[Move]string      // moves that are being admitted, with their plan
	settled  []string             // plans of which an admission has ended since the loop's last pass
	files    map[string]int64     // by workload: see weigh
	drilling node.Claims          // plans that drill now
}

// runPlans begins the migrations that the plans call for, until ctx is done.
func (ps *Plans) runPlans(ctx context.Context) {
	p := newPlanner(ps)
	defer p.admissions.Wait()
	ticker := time.NewTicker(planTick)
	defer ticker.Stop()
	for tick := true; ; {
		changed := ps.node.Changed()
		// Deciding takes half a processor at most, however fast the record changes.
		wait.Sleep(ctx, min(p.turn(ctx, tick), planTick))
		tick = false
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-p.stirred:
		case <-ticker.C:
			tick = true
		}
	}
}

func newPlanner(ps *Plans) *planner {
	return &planner{
		Plans: ps, waker: waker{plans: map[string]*watchedPlan{}}, stirred: make(chan struct{}, 1),
		files:  map[string]int64{},
		claims: map[string][]Claim{}, findings: map[string]*findings{}, starting: map[Move]string{},
	}
}

// turn runs the plans that are due, all on one snapshot of the record, and executes their actions. It returns the time
// spent deciding.
func (p *planner) turn(ctx context.Context, tick bool) (took time.Duration) {
	begun := time.Now()
	due, state := p.duePlans(tick)
	took = time.Since(begun)
	for _, pl := range due {
		name, begun := pl.Spec.Name, time.Now()
		var known bool
		if state.Forbidden, known = p.surveyed(ctx, pl); !known {
			continue
		}
		p.recall(pl, &state)
		actions := Next(pl, state)
		p.waits.Store(name, waits(actions))
		took += time.Since(begun)
		if err := p.advance(ctx, pl, actions, state.Starting); ctx.Err() != nil {
			break
		} else if err != nil {
			p.node.Log.Info("a plan's action was not done", "plan", name, "error", err)
		}
	}
	return took
}

// duePlans returns the plans that are due, and what they need to know.
func (p *planner) duePlans(tick bool) (due []api.Plan, state State) {
	// Do this before reading the record, so that a move admitted meanwhile is seen twice rather than not at all.
	p.mu.Lock()
	if len(p.waker.plans) == 0 {
		clear(p.files)
	}
	starting, files, settled := maps.Clone(p.starting), maps.Clone(p.files), p.settled
	p.settled = nil
	p.mu.Unlock()
	for _, name := range settled {
		p.waker.wake(name)
	}
	var over []string
	var e excerpt
	p.node.Read(func(s *record.State) {
		if due, over = p.waker.due(s, tick, time.Now()); len(due) == 0 {
			return
		}
		var sc Scope
		for _, pl := range due {
			sc.Add(pl)
		}
		for move := range starting {
			sc.Workloads = append(sc.Workloads, move.Workload)
		}
		e = excerptOf(s, sc)
	})
	for _, name := range over {
		p.forget(name)
		delete(p.claims, name)
	}
	state = e.join(p.status)
	state.Starting, state.Files = starting, files
	return due, state
}

// advance executes one plan's actions, and adds the moves that it starts to starting. It stops at a change that the
// record refuses; the next decision sees the cause. Admissions wait for the doctor, so they run in parallel.
func (p *planner) advance(ctx context.Context, pl api.Plan, actions []Action, starting map[Move]string) error {
	name := pl.Spec.Name
	if err := p.mark(ctx, name, actions); err != nil || p.steered(pl) {
		return err
	}
	for _, a := range actions {
		switch a := a.(type) {
		case Mark, Wait:
		case Await:
			p.waker.plans[name].await = a
		case Claim:
			p.claims[name] = append(p.claims[name], a)
		case Check:
			p.check(ctx, pl, a)
		case Start:
			move := Move{Workload: a.Item.Workload, Host: a.To}
			starting[move] = name
			p.begin(name, move)
			p.admissions.Go(func() { p.start(ctx, pl, a) })
		case Drill:
			p.admissions.Go(func() { p.drill(ctx, name) })
		default:
			if err := p.do(ctx, pl, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// mark records all marks among the actions, in few entries of the log.
func (p *planner) mark(ctx context.Context, name string, actions []Action) error {
	var marks []record.PlanItem
	for _, a := range actions {
		if m, ok := a.(Mark); ok {
			marks = append(marks, record.PlanItem{Index: m.Index, From: m.Was, Item: m.Item})
		}
	}
	for some := range slices.Chunk(marks, marksAtOnce) {
		if err := p.propose(ctx, name, record.PlanItems{Name: name, Items: some}); err != nil {
			return err
		}
		p.waker.wake(name) // an item that has failed may stop the others
	}
	return nil
}

// steered says whether somebody has paused, cancelled or replaced a plan since it was looked at.
func (p *planner) steered(pl api.Plan) (steered bool) {
	p.node.Read(func(s *record.State) {
		now := s.Plans[pl.Spec.Name]
		steered = now.State != pl.State || !now.Created.Equal(pl.Created)
	})
	return steered
}

// begin notes that a plan's move is being admitted: all plans count it, and none starts it again.
func (p *planner) begin(name string, m Move) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starting[m] = name
}

// settle ends an admission.
func (p *planner) settle(name string, m Move, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.starting, m)
	p.findingsLocked(name).noteOutcome(m, err)
	p.stirLocked(name)
}

// check has the doctor check a move in the background.
func (p *planner) check(ctx context.Context, pl api.Plan, a Check) {
	name := pl.Spec.Name
	p.mu.Lock()
	found := p.findingsLocked(name)
	found.checking[a.Workload] = a.To
	p.mu.Unlock()
	p.admissions.Go(func() {
		asked, cancel := context.WithTimeout(link.WithPeer(ctx, caller(pl)), startLimit)
		defer cancel()
		_, exam, err := p.moves.Check(asked, api.MigrateRequest{Workload: a.Workload, To: a.To, Options: a.Options, Plan: name})
		p.mu.Lock()
		defer p.mu.Unlock()
		found.noteCheck(Move{Workload: a.Workload, Host: a.To}, exam, err)
		p.stirLocked(name)
	})
}

func (p *planner) findingsLocked(name string) *findings {
	if p.findings[name] == nil {
		p.findings[name] = newFindings()
	}
	return p.findings[name]
}

// stirLocked wakes the loop to reevaluate the named plan.
func (p *planner) stirLocked(name string) {
	p.settled = append(p.settled, name)
	select {
	case p.stirred <- struct{}{}:
	default:
	}
}

func (p *planner) do(ctx context.Context, pl api.Plan, a Action) error {
	name := pl.Spec.Name
	switch a := a.(type) {
	case SetState:
		if record.PlanEnded(a.To) || a.To == api.PlanScheduled {
			p.forget(name)
		}
		return p.propose(ctx, name, record.PlanState{Name: name, From: a.From, To: a.To, NextRun: a.NextRun, Items: a.Items})
	case Cordon:
		return p.propose(ctx, name, record.HostCordon{Name: a.Host, On: true})
	case Abort:
		_, err := p.moves.AbortMigration(ctx, a.Migration, a.Reason)
		if errs.KindOf(err) == errs.Conflict {
			return nil
		}
		return err
	}
	return errs.New(errs.Failed, "plan %s calls for an unknown action %T", name, a)
}

// start admits one move and marks its item.
func (p *planner) start(ctx context.Context, pl api.Plan, a Start) {
	name, move := pl.Spec.Name, Move{Workload: a.Item.Workload, Host: a.To}
	asked, cancel := context.WithTimeout(link.WithPeer(ctx, caller(pl)), startLimit)
	defer cancel()
	req := api.MigrateRequest{Workload: a.Item.Workload, To: a.To, Options: a.Item.Options, Plan: name}
	m, err := p.moves.MigrateIf(asked, req, func(inv workerapi.Inventory) error {
		if p.steered(pl) {
			return errSteered
		}
		return p.weigh(pl, move.Workload, inv.Dirty)
	})
	if errors.Is(err, errHeavier) || errors.Is(err, errSteered) {
		p.settle(name, move, nil)
		return
	}
	if err != nil {
		p.node.Log.Info("a plan's move could not begin", "plan", name, "workload", move.Workload, "host", move.Host, "error", err)
		p.settle(name, move, err)
		return
	}
	a.Item.Migration = m.ID
	if err := p.propose(ctx, name, record.PlanItems{Name: name, Items: []record.PlanItem{{Index: a.Index, From: a.Was, Item: a.Item}}}); err != nil {
		p.node.Log.Info("a plan's move was not marked: the plan will find it", "plan", name, "migration", m.ID, "error", err)
		if p.node.View().Plans[name].State == api.PlanCancelled { // it looks for no more moves
			if err := p.do(ctx, pl, Abort{Migration: m.ID, Reason: "plan " + name + " was cancelled"}); err != nil {
				p.node.Log.Warn("the move of a cancelled plan goes on", "plan", name, "migration", m.ID, "error", err)
			}
		}
	}
	p.settle(name, move, nil)
}

// errSteered stops a move whose plan was paused or cancelled while the doctor examined it.
var errSteered = errors.New("its plan runs no more")

// errHeavier sends a move back to its plan, which began it without knowing of its volumes.
var errHeavier = errors.New("its volumes are large")

// weigh notes the size of a workload's volumes, which only the doctor measures. Many large copies on one link might all
// miss their deadline, so a plan with ByLinks decides again, once.
func (p *planner) weigh(pl api.Plan, workload string, bytes int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytes < heavyFiles {
		delete(p.files, workload)
		return nil
	}
	_, known := p.files[workload]
	if p.files[workload] = bytes; !known && pl.Spec.ByLinks {
		return errHeavier
	}
	return nil
}

// caller is who asked for the plan.
func caller(pl api.Plan) pki.Principal {
	p, _ := pki.ParsePrincipal(pl.By)
	return p
}

// recall adds to a state what the doctor has said about a plan, and the claims of the others.
func (p *planner) recall(pl api.Plan, s *State) {
	delete(p.claims, pl.Spec.Name)
	s.Claims = slices.Concat(slices.Collect(maps.Values(p.claims))...)
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.findingsLocked(pl.Spec.Name)
	found.expire(pl)
	found.copyTo(s)
}

func (p *planner) forget(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.findings, name)
	p.waits.Delete(name)
}

func (p *planner) propose(ctx context.Context, name string, change record.Change) error {
	_, err := p.node.Propose(ctx, planProposer+name, change)
	return err
}
