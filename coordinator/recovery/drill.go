package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/operation"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// Drills is a leader's drills.
type Drills struct {
	node       *node.Node
	fleet      *fleet.Fleet
	status     *status.Status
	protection *protection.Protector
	recovery   *Recovery

	running      node.Claims // the IDs of those under way
	reservations reservations
	orders       orders // for trials
}

// NewDrills returns the Drills for a new leadership term.
func NewDrills(
	n *node.Node, f *fleet.Fleet, v *status.Status, pr *protection.Protector, rc *Recovery,
) *Drills {
	return &Drills{node: n, fleet: f, status: v, protection: pr, recovery: rc}
}

const (
	capacityPoll   = 500 * time.Millisecond // hosts report their free memory once a second
	capacityWithin = 30 * time.Second       // wait for free memory while no other drill runs there
	hostWithin     = 10 * time.Second       // for a host with a point to answer
	pointTries     = 10                     // attempts, because a newer point may replace the chosen one
	restoreIn      = time.Hour              // bounds what a host takes besides the probes
	endWithin      = 10 * time.Second       // time limit for recording a drill's result
)

// Drill restores isolated copies of workloads from their restore points and reports the progress of each.
func (ds *Drills) Drill(ctx context.Context, req api.DrillRequest, tell func(api.DrillProgress) error) error {
	return ds.ForPlan(ctx, "", req, tell)
}

// ForPlan implements Drill. It also takes the name of the plan that started the drill, or "".
func (ds *Drills) ForPlan(
	ctx context.Context, plan string, req api.DrillRequest, tell func(api.DrillProgress) error,
) error {
	if err := req.Check(); err != nil {
		return err
	}
	workloads, err := ds.ToDrill(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ds.fleet.Lead, cancel)()
	d := &drill{Drills: ds, req: req, tell: tell, cancel: cancel}
	d.now = api.Drill{ID: "drill-" + strings.ToLower(rand.Text()[:8]), Plan: plan, Asked: req.Point}
	for _, w := range workloads {
		d.now.Results = append(d.now.Results, planned(w))
	}
	for i, r := range (api.SiteRequest{Groups: req.Groups}).Waiting() {
		d.now.Results[i].Group = r.Group
	}
	// A recorded drill that does not run is listed as interrupted, so it is marked as running first.
	forget, _ := ds.running.Take(d.now.ID) // the ID is new: nobody else has it
	defer forget()
	if err := ds.node.Record(ctx, record.DrillPut{Drill: d.now}); err != nil {
		return err
	}
	d.run(ctx, workloads)
	ended, done := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
	defer done()
	if _, err := ds.node.Propose(ended, node.By(ctx), record.DrillPut{Drill: d.now}); err != nil {
		return errs.New(errs.KindOf(err), "record how %s ended: %w", d.now.ID, err)
	}
	if ds.fleet.Lead.Err() != nil {
		return errs.New(errs.Unavailable, "%s no longer leads: %s is interrupted", ds.node.Name, d.now.ID).
			WithNext("try again")
	}
	return ctx.Err()
}

// ToDrill returns the workloads to drill. It refuses a pointless drill before anything starts.
func (ds *Drills) ToDrill(req api.DrillRequest) (all []record.Workload, err error) {
	for _, host := range []string{req.Host, req.To} {
		if host == "" {
			continue
		}
		if _, err := ds.node.Host(host); err != nil {
			return nil, err
		}
	}
	for _, name := range append(slices.Clone(req.Workloads), api.Members(req.Groups)...) {
		w, err := ds.node.Workload(name)
		if err != nil {
			return nil, err
		}
		if why := noDrill(w); why != "" && len(req.Groups) == 0 { // a site drill skips it and drills the rest
			return nil, errs.New(errs.Refused, "%s cannot be drilled: %s", name, why).WithNext("leave it out")
		}
		if w.Protection == nil && len(ds.fleet.PointHosts(name)) == 0 && noDrill(w) == "" {
			return nil, errs.New(errs.Refused, "%s is not protected, and has no restore points", name).
				WithNext("drover protect %s", name)
		}
		all = append(all, w)
	}
	if len(req.Workloads) > 0 {
		all = ds.withSets(all)
	}
	if req.Host != "" {
		all = slices.DeleteFunc(node.Sorted(ds.node.View().Workloads), func(w record.Workload) bool {
			return w.Owner != req.Host || w.Protection == nil && ds.fleet.NewestPoint(w) == nil
		})
	}
	switch {
	case len(all) == 0:
		return nil, errs.New(errs.NotFound, "no service of host %s is protected", req.Host).
			WithNext("drover protect SERVICE")
	case len(all) > api.MaxDrilled:
		return nil, errs.New(errs.Invalid, "host %s has %d protected services: a drill is of at most %d", req.Host,
			len(all), api.MaxDrilled).
			WithNext("name some of them")
	case ds.protection.View(time.Now()).Early():
		return nil, errs.New(errs.Unavailable,
			"%s has just begun to lead, and has not heard of all hosts yet", ds.node.Name).
			WithNext("try again in %s", fleet.Silence)
	}
	return all, nil
}

// noDrill says why a workload cannot be drilled, "" if it can: its copy would write to files that others use.
func noDrill(w record.Workload) string {
	for _, v := range w.Spec.Volumes {
		if v.Shared {
			return "volume " + v.Host + " is shared, and a drill would write to the files that the service uses"
		}
	}
	return ""
}

// planned returns a workload's result before anything was done.
func planned(w record.Workload) (r api.DrillResult) {
	r.Workload, r.State = w.Name, api.DrillWaiting
	if w.Protection != nil {
		r.Promised = w.Protection.Every
	}
	if why := noDrill(w); why != "" {
		r.State, r.Error = api.DrillSkipped, why
	}
	return r
}

// drill is the state of one running drill.
type drill struct {
	*Drills
	req    api.DrillRequest
	tell   func(api.DrillProgress) error
	cancel context.CancelFunc

	mu  sync.Mutex
	now api.Drill
}

// run drills all workloads, and returns when each has ended.
func (d *drill) run(ctx context.Context, workloads []record.Workload) {
	if len(d.req.Groups) > 0 {
		d.runStages(ctx, workloads)
	} else {
		d.together(ctx, 0, workloads, nil)
	}
	d.now.Ended = time.Now().UTC()
}

// runStages drills the stages of a site in order, as a recovery of it would go.
func (d *drill) runStages(ctx context.Context, workloads []record.Workload) {
	operation.InOrder(ctx, d.req.Groups, func(first int, stage api.Group) bool {
		end := first + len(stage.Workloads)
		d.together(ctx, first, workloads[first:end], &stage)
		return !slices.ContainsFunc(d.now.Results[first:end], func(r api.DrillResult) bool {
			return r.State != api.DrillPassed && r.State != api.DrillSkipped
		})
	}, func(i int, failed string) {
		r := d.result(i)
		if r.State = api.DrillInterrupted; ctx.Err() == nil {
			r.State, r.Error = api.DrillSkipped, "a recovery would have stopped after group "+failed
		}
		d.say(i, r)
	})
}

// together drills workloads in parallel, as far as hosts have capacity, and waits for all. Their results start at index
// first. stage is nil unless they are part of a site.
func (d *drill) together(ctx context.Context, first int, workloads []record.Workload, stage *api.Group) {
	var members []drillMember
	for i, w := range workloads {
		probing := d.req.Probing
		if stage != nil {
			probing = api.Probing{Probes: stage.Workloads[i].Probes, Within: stage.Limit()}
		} else if d.req.Host == "" && !slices.Contains(d.req.Workloads, w.Name) { // it has come with its set
			probing.Probes = nil
		}
		members = append(members, drillMember{w, first + i, services.ProbingOf(w, probing)})
		d.say(first+i, d.result(first+i))
	}
	d.sideBySide(ctx, d.bySet(ctx, members), stage)
}

// sideBySide drills sets in parallel, and waits for all.
func (d *drill) sideBySide(ctx context.Context, sets [][]drillMember, stage *api.Group) {
	var work sync.WaitGroup
	for _, set := range sets {
		work.Go(func() {
			err := d.set(ctx, set)
			if errors.Is(err, errApart) {
				d.sideBySide(ctx, slices.Collect(slices.Chunk(set, 1)), stage)
				return
			}
			for _, m := range set {
				d.conclude(ctx, m.index, stage, err)
			}
		})
	}
	work.Wait()
}

// conclude reports the final result of the workload at index i. err is how the drill of its set has ended.
func (d *drill) conclude(ctx context.Context, i int, stage *api.Group, err error) {
	r := d.result(i)
	switch {
	case ctx.Err() != nil:
		r.State = api.DrillInterrupted
	case err != nil:
		r.Error, r.Next = err.Error(), errs.NextOf(err)
		if r.State == api.DrillRunning && node.Unsure(err) {
			r.State = api.DrillInterrupted
			break
		}
		r.State = api.DrillFailed
	case r.FilesOnly:
		r.State = api.DrillSkipped
	case r.Error != "":
		r.State = api.DrillFailed
	case stage != nil && r.Answered > stage.Limit():
		r.State, r.Next = api.DrillFailed, "give the group more time: within"
		r.Error = fmt.Sprintf("it answers after %s, and group %s has %s", r.Answered, stage.Name, stage.Limit())
	default:
		r.State = api.DrillPassed
	}
	r.Waits = ""
	d.say(i, r)
}

// result returns the current result of the workload at index i.
func (d *drill) result(i int) api.DrillResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now.Results[i]
}

// say stores a workload's result and sends it to the caller. The drill ends if the caller is gone.
func (d *drill) say(i int, r api.DrillResult) {
	r.DrillReport = brief(r.DrillReport)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now.Results[i] = r
	if err := d.tell(api.DrillProgress{Drill: d.now.ID, DrillResult: r}); err != nil {
		d.cancel()
	}
}

// awaitPoint chooses a workload's point. It waits hostWithin for hosts that do not answer, whose workers may be restarting.
func (d *drill) awaitPoint(ctx context.Context, m drillMember) (api.Point, error) {
	r := d.result(m.index)
	for since := time.Now(); ; {
		point, err := d.choose(ctx, m.Workload, d.req.To)
		if err == nil || errs.KindOf(err) != errs.Unavailable || time.Since(since) > hostWithin {
			return point, err
		}
		if r.Waits != err.Error() {
			r.Waits = err.Error()
			d.say(m.index, r)
		}
		if !wait.Sleep(ctx, capacityPoll) {
			return point, ctx.Err()
		}
	}
}

// choose returns the restore point that a recovery would use. It skips points on the workload's own host, which would
// be lost with that host, unless the request names a time whose point only that host has.
func (d *drill) choose(ctx context.Context, w record.Workload, to string) (api.Point, error) {
	o := api.RecoverOptions{Point: d.req.Point, To: to}
	if d.req.To != "" || w.Ended() {
		return d.recovery.ChoosePoint(ctx, w, o)
	}
	elsewhere, missing := d.recovery.ChooseWithoutOwner(ctx, w, o)
	if o.Point.IsZero() {
		return elsewhere, missing
	}
	named, err := d.recovery.ChoosePoint(ctx, w, o)
	if missing != nil || err == nil && named.Compare(elsewhere.Point) != 0 {
		return named, err
	}
	return elsewhere, nil
}

// awaitCapacity waits until the host of the result at index i has need bytes for a drill. It waits without limit while
// other drills run there, and otherwise for capacityWithin.
func (d *drill) awaitCapacity(ctx context.Context, i int, need int64) (leave func(), err error) {
	r := d.result(i)
	poll := time.NewTicker(capacityPoll)
	defer poll.Stop()
	for since := time.Now(); ; {
		h, err := d.status.Host(r.Host)
		if err != nil {
			return nil, err
		}
		leave, why, others := d.reservations.enter(h, r.Workload, need)
		switch {
		case leave != nil:
			return leave, nil
		case others:
			since = time.Now()
		case time.Since(since) > capacityWithin:
			return nil, errs.New(errs.Refused, "there is no room for it on %s", why).
				WithNext("free some memory there, or have its points kept on another host")
		}
		if r.Waits != why {
			r.Waits = why
			d.say(i, r)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Bounds of the texts that the record keeps of a drill, in bytes.
const (
	briefError = 500
	briefSaid  = 200
)

// brief returns a report whose texts are short enough to be kept.
func brief(r workerapi.DrillReport) workerapi.DrillReport {
	r.Error, r.Next = head(r.Error, briefError), head(r.Next, briefError)
	r.Probes = slices.Clone(r.Probes[:min(len(r.Probes), api.MaxProbes)])
	for i := range r.Probes {
		said := r.Probes[i].Said
		r.Probes[i].Said = strings.ToValidUTF8(said[max(0, len(said)-briefSaid):], "")
	}
	if r.Start != nil {
		start := *r.Start
		start.Ports, start.Error = start.Ports[:min(len(start.Ports), api.MaxProbes)], head(start.Error, briefError)
		start.Said = strings.ToValidUTF8(start.Said[max(0, len(start.Said)-briefError):], "")
		r.Start = &start
	}
	return r
}

func head(s string, most int) string { return strings.ToValidUTF8(s[:min(len(s), most)], "") }

// Drills returns the recorded drills, newest first. A drill whose leader died is reported as interrupted.
func (ds *Drills) Drills(_ context.Context, name string) ([]api.Drill, error) {
	out := []api.Drill{}
	for _, d := range slices.Backward(ds.node.View().Drills) {
		if name != "" && !slices.ContainsFunc(d.Results, func(r api.DrillResult) bool { return r.Workload == name }) {
			continue
		}
		if d.Ended.IsZero() && !ds.running.Taken(d.ID) {
			d.Results = slices.Clone(d.Results)
			for i, r := range d.Results {
				if !r.State.Ended() {
					d.Results[i].State = api.DrillInterrupted
				}
			}
		}
		out = append(out, d)
	}
	return out, nil
}
