package operation

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

// recoverAtOnce is how many sets are recovered side by side.
const recoverAtOnce = 8

// Choice divides workloads for the recovery of their host.
type Choice struct {
	Chosen      []api.Workload // those that can be recovered, or have been
	Ended       []api.Workload // protected ones that had ended before their host
	Unprotected []api.Workload
}

// Choose divides those of the workloads that are or were on a host, or all if host is "".
func Choose(all []api.Workload, host string) (c Choice) {
	for _, w := range all {
		isRecovered := w.Recovery != nil && w.Recovery.From == host && w.Recovery.Epoch == w.Epoch && !w.HasEndedForGood()
		isThere := host == "" || w.Owner == host
		isProtected := isThere && (w.Protection != nil || w.Newest != nil)
		switch {
		case isProtected && w.HasEndedForGood():
			c.Ended = append(c.Ended, w)
		case isRecovered || isProtected:
			c.Chosen = append(c.Chosen, w)
		case isThere:
			c.Unprotected = append(c.Unprotected, w)
		}
	}
	return c
}

// checkRecover notes the workloads. Each call that recovers a set checks all its members before it changes anything.
func checkRecover(ctx context.Context, j *job) error {
	if j.req.Site != nil {
		return checkSite(ctx, j)
	}
	if err := j.req.Recover.Check(); err != nil {
		return err
	}
	switch {
	case j.req.From != nil:
		return checkOffsite(ctx, j)
	case len(j.req.Workloads) > 0:
		return checkSeveral(ctx, j)
	}
	w, err := FindMember(ctx, j.calls, j.req.Target, j.req.Recover.Alone)
	if err != nil {
		return err
	}
	others, err := Others(ctx, j.calls, w)
	j.actOn(subjectWithSet(w, j.req.Recover.Alone), append([]api.Workload{w}, others...)...)
	return err
}

func checkSeveral(ctx context.Context, j *job) error {
	var chosen []api.Workload
	hosts := map[string]bool{}
	for _, name := range j.req.Workloads {
		w, err := j.calls.Workload(ctx, name)
		if err != nil {
			return err
		}
		chosen = append(chosen, w)
		hosts[w.Owner] = true
	}
	subject := several(len(chosen))
	if len(hosts) == 1 {
		subject = api.Subject{Kind: api.KindHost, Name: chosen[0].Owner}
	}
	j.actOn(subject, chosen...)
	return nil
}

func recoverAll(ctx context.Context, j *job) error {
	if err := j.completeSets(ctx); err != nil {
		return err
	}
	switch {
	case j.req.Site != nil:
		return recoverSite(ctx, j)
	case j.req.From != nil:
		return recoverOffsite(ctx, j)
	case len(j.req.Workloads) > 0:
		return recoverSeveral(ctx, j)
	}
	return j.recoverFirst(ctx, j.req.Recover)
}

// completeSets recovers the members that an earlier leader has left behind, when its end broke their set's recovery off and
// some of the others came up. The steps would take such a set for recovered.
func (j *job) completeSets(ctx context.Context) error {
	state := j.summary()
	for _, m := range j.work.Members {
		done, isDone := j.recoveredBefore(m)
		if !isDone {
			continue
		}
		others, err := Others(ctx, j.calls, done.Workload)
		if err != nil {
			return err
		}
		for _, other := range others {
			r := other.Recovery
			if r == nil || !r.Failed || r.By != state.By || r.Time.Sub(done.Recovery.Time).Abs() > startsSettleWithin {
				continue
			}
			o := j.req.Recover
			if j.req.Site != nil {
				o = j.req.Site.Options(other.Owner)
			}
			o.To = done.Workload.Owner
			if _, err := j.recoverMember(ctx, other.Name, o); err != nil {
				return errs.Wrap(err, "%s is recovered, but not %s of its set", m.Name, other.Name)
			}
		}
	}
	return nil
}

// recoverFirst recovers the first of the noted members, which takes the others along.
func (j *job) recoverFirst(ctx context.Context, o api.RecoverOptions) error {
	first := j.work.Members[0]
	done, isDone := j.recoveredBefore(first)
	if isDone {
		for _, other := range j.work.Members[1:] {
			if _, too := j.recoveredBefore(other); too {
				done.With = append(done.With, other.Name)
			}
		}
	} else {
		stop := j.followFetch(ctx, first.Name, o.To)
		var err error
		done, err = j.recoverMember(ctx, first.Name, o)
		stop()
		if err != nil {
			return keepAlone(err, first.Name, o.Alone)
		}
	}
	j.report(api.Report{Name: first.Name, Recovered: &done})
	return nil
}

func (j *job) recoverMember(ctx context.Context, name string, o api.RecoverOptions) (done api.Recovered, err error) {
	err = j.step(ctx, func() (err error) {
		if i := slices.IndexFunc(j.work.Members, func(m record.Before) bool { return m.Name == name }); i >= 0 {
			m := j.work.Members[i]
			if j.changedSince(m, func(w api.Workload) bool { return w.Status.State != workload.Running && hasRunSince(m, w) }) {
				return errs.New(errs.Refused, "%s has run since this recovery began under an earlier leader, so its files may be newer than its points", name).
					WithNext("drover show %s says how it comes back", name)
			}
		}
		done, err = j.calls.Recover(ctx, name, o)
		return err
	})
	return done, err
}

// hasRunSince reports whether a workload may have been started since the check, by this recovery or otherwise.
func hasRunSince(m record.Before, w api.Workload) bool {
	r := w.Recovery
	switch {
	case r.Stands() != nil && r.Stands().Epoch > m.Epoch:
		return true
	case m.Created.IsZero(): // the recovery has taken it over
		return false
	}
	isReturned := r != nil && r.Failed && r.Epoch+1 == w.Epoch
	return w.Epoch != m.Epoch && !isReturned
}

// recoveredBefore returns the recovery of a member, if an earlier leader has completed it for this operation.
func (j *job) recoveredBefore(m record.Before) (api.Recovered, bool) {
	if !j.isContinued {
		return api.Recovered{}, false
	}
	w, err := j.calls.Workload(j.lasting, m.Name)
	r := w.Recovery.Stands()
	isUnknown := w.Status.State == workload.Starting || w.Status.State == workload.Silent || w.Status.State == workload.Lost
	if err != nil || isUnknown || r == nil || r.Epoch <= m.Epoch || r.By != j.summary().By {
		return api.Recovered{}, false
	}
	return api.Recovered{Workload: w, Recovery: *r}, true
}

// followFetch reports the progress of a fetch that a workload's recovery on a host may need, until stop is called.
func (j *job) followFetch(ctx context.Context, name, to string) (stop func()) {
	w, err := j.calls.Workload(ctx, name)
	if err == nil && to != "" && w.Newest != nil && w.Status.State != workload.Running && !slices.Contains(w.Newest.Hosts, to) && j.req.From == nil {
		j.doing("%s has to fetch the restore point from %s first", to, strings.Join(w.Newest.Hosts, " or "))
	}
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		for wait.Sleep(ctx, time.Second) {
			if w, err := j.calls.Workload(ctx, name); err == nil && w.Fetching != nil {
				j.report(api.Report{Name: name, Fetching: w.Fetching, Passing: true})
			}
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// keepAlone adds the caller's --alone to the recoveries that an error advises, which would else take the whole set back.
func keepAlone(err error, name string, alone bool) error {
	command := "drover recover " + name + " --"
	if !alone || !strings.Contains(errs.NextOf(err), command) {
		return err
	}
	return errs.New(errs.KindOf(err), "%w", err).WithNext("%s", strings.ReplaceAll(errs.NextOf(err), command, command+"alone --"))
}

// recoverSeveral recovers sets side by side. One that fails does not stop the others.
func recoverSeveral(ctx context.Context, j *job) error {
	sets := map[string][]record.Before{}
	for _, m := range j.work.Members {
		w, _ := j.calls.Workload(j.lasting, m.Name) // its recovery reports an unknown one
		key := cmp.Or(w.SetName(), "/"+m.Name)
		sets[key] = append(sets[key], m)
	}
	var work errgroup.Group
	work.SetLimit(recoverAtOnce)
	for _, members := range sets {
		work.Go(func() error {
			j.recoverInTurn(ctx, members)
			return nil
		})
	}
	_ = work.Wait() // each has reported its error
	results := j.snapshot().Results()
	failed := slices.DeleteFunc(results, func(r api.Report) bool { return r.Failure == nil })
	switch {
	case len(failed) == 0:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	all := services(len(j.work.Members))
	if on := j.summary().On; on.Kind == api.KindHost {
		all += " of " + on.Name
	}
	return errs.New(errs.Failed, "%d of %s could not be recovered", len(failed), all).
		WithNext("drover show SERVICE says more of each")
}

// recoverInTurn recovers those members of one set that have not come back with an earlier one.
func (j *job) recoverInTurn(ctx context.Context, members []record.Before) {
	var back []string
	for _, m := range members {
		var err error
		done, isDone := j.recoveredBefore(m)
		switch {
		case isDone:
		case slices.Contains(back, m.Name):
			done.Workload, err = j.calls.Workload(j.lasting, m.Name)
			done.Recovery = *cmp.Or(done.Workload.Recovery, &api.Recovery{})
		default:
			done, err = j.recoverMember(ctx, m.Name, j.req.Recover)
			back = append(back, done.With...)
		}
		if err != nil {
			j.report(api.Report{Name: m.Name, Failure: api.FailureOf(err)})
		} else {
			j.report(api.Report{Name: m.Name, Recovered: &done})
		}
	}
}
