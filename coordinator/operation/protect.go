package operation

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/wait"
)

// firstPointPoll is how often the wait for a first restore point looks, and reports.
const firstPointPoll = 500 * time.Millisecond

// The wait for a first restore point ends after firstPointTries failed attempts, but not before firstPointWithin.
const firstPointTries, firstPointWithin = 5, time.Minute

func checkProtect(ctx context.Context, j *job) error {
	if err := j.req.Protect.Settings.Check(); err != nil {
		return err
	}
	w, err := FindMember(ctx, j.calls, j.req.Target, j.req.Protect.Alone)
	if err != nil {
		return err
	}
	j.actOn(subjectWithSet(w, j.req.Protect.Alone), w)
	all, err := j.calls.Workloads(ctx)
	for _, other := range all { // the doctor may tie any workload of the host to the set
		isNear := other.Owner == w.Owner || w.SetName() != "" && other.SetName() == w.SetName()
		if isNear && (other.Protection != nil || other.Newest != nil) {
			j.work.Kept = append(j.work.Kept, other.Name)
		}
	}
	return err
}

// protectSet protects a workload with its set, and waits for their first points. Cancelling ends only that wait. After a
// failure, the members that had no protection are left without one.
func protectSet(ctx context.Context, j *job) error {
	p := &protecting{job: j, asked: j.req.Protect, given: j.work.Protected}
	err := p.run(ctx)
	if err == nil || ctx.Err() != nil {
		return cmp.Or(err, p.unproven)
	}
	return p.undo(err)
}

// protecting is the state of a protect operation.
type protecting struct {
	*job
	asked api.ProtectRequest
	given []string // the workloads that have got their settings; the named one is the first
	// unproven is the error for a first point that keeps failing, has failed its trial, or gets none. The protection stays, because the
	// point has the files.
	unproven error
}

func (p *protecting) run(ctx context.Context) error {
	if len(p.given) == 0 {
		if err := p.giveAll(ctx); err != nil || p.asked.NoWait {
			return err
		}
		// A later leader must not give the settings again: somebody may change them during the wait.
		p.update(func() { p.work.Protected = p.given })
		if err := p.save(); err != nil {
			return err
		}
	}
	for _, name := range slices.Backward(p.given) {
		if err := p.awaitPoint(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// giveAll gives the set its settings. The cluster may find further members when it examines these, so that is repeated
// until the set stays the same.
func (p *protecting) giveAll(ctx context.Context) error {
	name := p.work.Members[0].Name
	var protected api.Workload
	var failed error
	for known := -1; ; {
		w, err := p.calls.Workload(ctx, name)
		if err != nil {
			return err
		}
		others, err := Others(ctx, p.calls, w)
		if err != nil {
			return err
		}
		living := len(slices.DeleteFunc(slices.Clone(others), func(m api.Workload) bool { return !m.HasTree() }))
		if known >= 0 && (p.asked.Alone || living <= known) {
			break
		}
		known = living
		protected, failed = p.giveSet(ctx, w, others)
		if failed == nil && protected.SetName() == "" {
			break
		}
	}
	if failed != nil {
		return failed
	}
	p.reportOn(name, protected, nil)
	if len(p.given) > 1 {
		p.note("%s is protected with %s", name, strings.Join(p.given[1:], ", "))
	}
	return nil
}

// giveSet is one attempt of giveAll.
func (p *protecting) giveSet(ctx context.Context, w api.Workload, others []api.Workload) (api.Workload, error) {
	settings := p.asked.Settings
	settings.Offsite = nil
	isGiven := p.isGiven
	var apart []string
	if len(others) > 0 {
		var err error
		settings.With, apart, err = p.divide(ctx, w, others)
		if err != nil {
			return api.Workload{}, err
		}
		isGiven = func(setting string) bool { return setting == "with" || p.isGiven(setting) }
	}
	protected, err := p.give(ctx, w.Name, settings, isGiven)
	if err != nil {
		return protected, err
	}
	for _, m := range others {
		if !slices.Contains(apart, m.Name) {
			continue
		}
		same := *protected.Protection
		same.With, same.Probing = nil, api.Probing{}
		isGiven := func(setting string) bool {
			return m.Protection == nil || setting == "auto" && same.Lease > 0 || setting != "with" && p.isGiven(setting)
		}
		if _, err := p.give(ctx, m.Name, same, isGiven); err != nil {
			return protected, errs.Wrap(err, "protect %s, of the set of %s", m.Name, w.Name)
		}
	}
	return protected, nil
}

// divide returns the workloads that are to have points of the same instants as w, and the members of its set that cannot.
func (p *protecting) divide(ctx context.Context, w api.Workload, others []api.Workload) (with, apart []string, err error) {
	own := p.asked.Settings
	if old := w.Protection; old != nil && !p.asked.Reset {
		own.HoldOutput = own.HoldOutput || old.HoldOutput && !p.isGiven("hold-output")
		if !p.isGiven("with") { // those outside the set stay
			own.With = slices.DeleteFunc(slices.Clone(old.With), func(name string) bool {
				return slices.ContainsFunc(others, func(m api.Workload) bool { return m.Name == name })
			})
		}
	}
	members := map[string]*api.Protection{}
	for _, m := range others {
		if m.HasTree() && !p.asked.Alone {
			members[m.Name] = m.Protection
		}
	}
	status := api.ClusterStatus{Format: protocol.Current}
	if len(own.With)+len(members) > api.PreviousMaxWith {
		status, err = p.calls.Cluster(ctx)
	}
	with, apart = protection.Share(own, members, status.Format)
	return with, apart, err
}

// give gives one workload a protection, and those in its With. isGiven says which settings count as asked for.
func (p *protecting) give(ctx context.Context, name string, settings api.Protection, isGiven func(string) bool) (w api.Workload, err error) {
	err = p.step(ctx, func() error {
		whole, err := p.complete(ctx, name, settings, isGiven)
		if err != nil {
			return err
		}
		w, err = p.calls.Protect(ctx, name, whole)
		if err == nil {
			p.given = union(p.given, append([]string{name}, settings.With...))
		}
		return err
	})
	return w, err
}

// awaitPoint reports a workload until its first restore point is complete and tried, and its first off-site one.
func (p *protecting) awaitPoint(ctx context.Context, name string) error {
	var first time.Time // of the points that its host has sent; the point hosts' reports may still be of an earlier run
	begun := time.Now()
	for {
		w, err := p.calls.Workload(p.lasting, name)
		if err != nil {
			return err
		}
		p.report(api.Report{Name: name, Workload: &w, Passing: true})
		if w.HasPoint() && (first.IsZero() || w.Status.Points.Newest.Before(first)) {
			first = w.Status.Points.Newest
		}
		if w.HasPoint() && !w.AwaitsOffsite() && isTried(w, first) {
			p.reportOn(name, w, nil)
			p.unproven = cmp.Or(unproven(w), p.unproven)
			return nil
		}
		if err := noPoint(w); err != nil && time.Now().After(p.retryUntil) { // a later leader has yet to give its orders
			return err
		}
		if said := w.Status.Points; !w.HasPoint() && said != nil && said.Missed >= firstPointTries && time.Since(begun) > firstPointWithin {
			p.reportOn(name, w, nil)
			p.unproven = errs.New(errs.Failed, "%s is protected, but has no restore point yet: %s", name, said.Late).
				WithNext("mend that; its host keeps trying: drover list points %s", name)
			return nil
		}
		if !wait.Sleep(ctx, firstPointPoll) {
			point := "restore point"
			if w.HasPoint() && w.AwaitsOffsite() {
				point = "off-site point"
			} else if w.HasPoint() {
				point = "trial"
			}
			return errs.New(errs.Failed, "stopped waiting: %s is protected, and its first %s is still to come", name, point).
				WithNext("drover list points %s", name)
		}
	}
}

// isTried reports whether there is no trial to wait for of a workload's points from a time on. It has a point.
func isTried(w api.Workload, from time.Time) bool {
	if w.Newest.Epoch == w.Epoch && w.Newest.Trial.State == "" {
		return true
	}
	return !w.Newest.Time.Before(from) && (!w.AwaitsTrial() || w.Newest.Trial.Error != "")
}

// unproven returns an error if a workload's newest point is not known to be restorable.
func unproven(w api.Workload) error {
	why := cmp.Or(reason.Find(w.Reasons, reason.PointUnrestorable), reason.Find(w.Reasons, reason.PointUntried))
	if w.Newest.Trial.Error == "" {
		return nil
	}
	return errs.New(errs.Failed, "%s is protected, but %s", w.Name, why.Text).WithNext("%s", why.Command)
}

// noPoint returns the reason why a workload will get no restore point, or nil.
func noPoint(w api.Workload) error {
	why := reason.Find(w.Reasons, reason.PointsRefused)
	if why.Code == "" {
		why = reason.Find(w.Reasons, reason.LeaseRefused)
	}
	if why.Code == "" && w.Newest == nil {
		why = reason.Find(w.Reasons, reason.NoHostForPoints)
	}
	if why.Code == "" && w.AwaitsOffsite() {
		why = reason.Find(w.Reasons, reason.OffsiteFailing)
	}
	switch {
	case w.Protection == nil:
		return errs.New(errs.Conflict, "%s is no longer protected: somebody has ended that", w.Name)
	case !w.HasTree():
		return errs.New(errs.Conflict, "%s is %s", w.Name, w.Status.State).WithNext("drover show %s", w.Name)
	case why.Code != "":
		return errs.New(errs.Failed, "%s", why.Text).WithNext("%s", why.Command)
	}
	return nil
}

// undo ends the first protections after a failure, and returns its error. That deletes points, so it spares a workload
// that had any before, or of which they may be all that is left.
func (p *protecting) undo(failed error) error {
	var undone []string
	for _, name := range p.given {
		w, err := p.calls.Workload(p.lasting, name)
		mayBeDown := !w.HasTree() || w.Status.State == workload.Silent
		if slices.Contains(p.work.Kept, name) || mayBeDown && w.Newest != nil {
			continue
		}
		if err == nil {
			err = p.insist(p.lasting, func() error {
				_, err := p.calls.Unprotect(p.lasting, name)
				return err
			})
		}
		switch {
		case err == nil:
			undone = append(undone, name)
		case errs.KindOf(err) != errs.NotFound:
			return errs.New(errs.KindOf(failed), "%w; the protection of %s stays set", failed, name).
				WithNext("%s; drover unprotect %s ends it", errs.NextOf(failed), name)
		}
	}
	if len(undone) == 0 {
		return failed
	}
	return errs.New(errs.KindOf(failed), "%w; left unprotected: %s", failed, strings.Join(undone, ", ")).WithNext("%s", errs.NextOf(failed))
}
