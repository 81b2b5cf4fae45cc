package operation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

const (
	// keepsFor is how long after the last sign of a leader the next one still continues an operation. A leader gives a sign
	// at each attendEvery.
	keepsFor    = 5 * time.Minute
	attendEvery = time.Minute
	// startsSettleWithin is how long a later leader waits to learn what has come of the last one's orders to start. For
	// busyWithin after that, it repeats steps that meet a busy workload or host.
	startsSettleWithin = 2 * time.Minute
	busyWithin         = 30 * time.Second
	retryEvery         = 250 * time.Millisecond
)

// job is an operation while one leader has it.
type job struct {
	calls  api.Calls
	leader Leader
	id     string
	req    api.OperationRequest
	key    string // see keyOf

	// lasting ends with the term, and cancellable also when a person cancels. Both make calls in the submitter's name.
	lasting     context.Context
	cancellable context.Context
	cancel      context.CancelFunc
	// isContinued says that an earlier leader may have taken steps. Steps are then repeated until retryUntil.
	isContinued bool
	retryUntil  time.Time

	saving  chan struct{} // is held while an entry goes into the record, which keeps them in order
	changed wait.Signal

	mu      sync.Mutex
	state   api.Operation
	work    record.Work
	passing int // how many of the reports are
}

func (r *Runner) newJob(o record.Operation) *job {
	j := &job{calls: r.calls, leader: r.leader, id: o.ID, req: o.Work.Request, key: keyOf(o.Work.Request), state: o.Operation, work: *o.Work}
	j.saving = make(chan struct{}, 1)
	j.isContinued = !o.Work.Attended.IsZero()
	j.state.Reports = slices.Clone(o.Reports)
	j.lasting = r.leader.As(r.term, o.By)
	j.cancellable, j.cancel = context.WithCancel(j.lasting)
	if o.CancelledBy != "" {
		j.cancel()
	}
	return j
}

// carryOut runs the operation and records its end. If the term ends first, it leaves the operation to the next leader.
func (j *job) carryOut() {
	defer j.cancel()
	v := verbs[j.req.Verb]
	err := j.resume()
	if err == nil {
		stopAttending := j.attend()
		err = v.run(j.cancellable, j)
		stopAttending()
	} else if v.undo != nil && j.lasting.Err() == nil {
		err = v.undo(j, err)
	}
	if errs.KindOf(err) == errs.Unavailable { // a leader that is losing its connections should not record that as the result
		wait.Sleep(j.lasting, retryEvery)
	}
	j.saving <- struct{}{}
	defer func() { <-j.saving }()
	final := record.Operation{Operation: ended(j.recordable().Operation, err)}
	for j.lasting.Err() == nil {
		// A watcher learns of the end only once no other leader can undo it. A conflict means that the last try has worked.
		if err := j.leader.Record(j.lasting, final); err == nil || errs.KindOf(err) == errs.Conflict {
			j.update(func() { j.state.State, j.state.Ended, j.state.Failure = final.State, final.Ended, final.Failure })
			return
		}
		wait.Sleep(j.lasting, retryEvery)
	}
}

// resume makes an operation of an earlier leader ready to run. It fails if that must not go on.
func (j *job) resume() error {
	if !j.isContinued {
		return nil
	}
	unattended := time.Since(j.work.Attended).Abs()
	if unattended <= keepsFor { // a sign now would let the next leader continue
		wait.Until(j.lasting, retryEvery, func() bool { return j.save() == nil })
	}
	wait.Until(j.lasting, retryEvery, j.leader.HasHeardHosts)
	settling, cancel := context.WithTimeout(j.lasting, startsSettleWithin)
	defer cancel()
	for _, member := range j.work.Members {
		wait.Until(settling, retryEvery, func() bool {
			w, _ := j.calls.Workload(settling, member.Name) // the steps report an unknown one
			others, _ := Others(settling, j.calls, w)
			return !slices.ContainsFunc(append(others, w), func(m api.Workload) bool { return m.Status.State == workload.Starting })
		})
	}
	j.retryUntil = time.Now().Add(busyWithin)
	if unattended > keepsFor {
		return errs.New(errs.Refused, "it was without a leader for %s, and may no longer be wanted", unattended.Round(time.Second)).
			WithNext("if it is, repeat the command: it goes on where it stopped")
	}
	for _, m := range j.work.Members {
		isAnother := func(w api.Workload) bool { return !m.Created.IsZero() && !w.Created.Equal(m.Created) }
		if j.changedSince(m, isAnother) {
			return errChanged(m.Name, "created anew")
		}
	}
	return j.lasting.Err()
}

// attend keeps record.Work.Attended fresh until stop is called.
func (j *job) attend() (stop func()) {
	ctx, cancel := context.WithCancel(j.lasting)
	var signs sync.WaitGroup
	signs.Go(func() {
		for wait.Sleep(ctx, attendEvery) {
			_ = j.save() // without it, the next leader only asks the person again
		}
	})
	return func() {
		cancel()
		signs.Wait()
	}
}

// save records the operation as it is, unless it has ended.
func (j *job) save() error {
	j.saving <- struct{}{}
	defer func() { <-j.saving }()
	if o := j.recordable(); !o.HasEnded() {
		return j.leader.Record(j.lasting, o)
	}
	return nil
}

// recordable returns the operation as the record keeps it.
func (j *job) recordable() record.Operation {
	j.mu.Lock()
	defer j.mu.Unlock()
	work := j.work
	work.Attended = time.Now().UTC()
	o := record.Operation{Operation: j.state, Work: &work}
	o.Reports = withoutPassing(o.Reports, j.passing)
	for i, r := range o.Reports {
		o.Reports[i] = withoutEnvironment(r)
	}
	return o
}

// askToEnd cancels the operation, and records that so that no later leader goes on with it.
func (j *job) askToEnd(person string) error {
	if j.summary().HasEnded() {
		return nil
	}
	j.update(func() {
		if !j.state.HasEnded() {
			j.state.CancelledBy = cmp.Or(j.state.CancelledBy, person)
		}
	})
	j.cancel()
	return j.save()
}

// end ends an operation that is not recorded.
func (j *job) end(err error) {
	j.cancel()
	j.update(func() { j.state = ended(j.state, err) })
}

// ended returns an operation as it is after its steps have returned err.
func ended(o api.Operation, err error) api.Operation {
	if errors.Is(err, context.Canceled) {
		err = errs.New(errs.Failed, "interrupted").WithNext("repeat the command: it goes on where it stopped")
	}
	o.Ended = time.Now().UTC()
	o.Failure = api.FailureOf(err)
	switch {
	case err == nil:
		o.State = api.OperationDone
	case o.CancelledBy != "":
		o.State = api.OperationCancelled
	default:
		o.State = api.OperationFailed
	}
	return o
}

// update changes the job's state or work, and wakes its watchers.
func (j *job) update(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
	j.changed.Broadcast()
}

// step takes one step, unless the operation is cancelled or its submitter may no longer order it.
func (j *job) step(ctx context.Context, call func() error) error {
	if err := cmp.Or(ctx.Err(), j.leader.Entitled(j.summary().By, j.req.Need())); err != nil {
		return err
	}
	err := j.insist(ctx, call)
	if err != nil && ctx.Err() != nil { // whatever the step has made of that
		return ctx.Err()
	}
	return err
}

// insist takes a step that completes or undoes earlier ones, and so needs no permission.
func (j *job) insist(ctx context.Context, call func() error) error {
	for {
		err := call()
		j.leader.Changed()
		isBusy := err != nil && (errs.KindOf(err) == errs.Conflict || errs.KindOf(err) == errs.Unavailable)
		if !isBusy || time.Now().After(j.retryUntil) || !wait.Sleep(ctx, retryEvery) {
			return err
		}
	}
}
