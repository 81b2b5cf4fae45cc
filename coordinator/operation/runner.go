package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

// Leader is what operations need of the coordinator that runs them, besides its calls.
type Leader interface {
	// Record stores an operation for later leaders. Recorded returns all that are stored, and the caller must not change them.
	Record(ctx context.Context, o record.Operation) error
	Recorded() []record.Operation
	// Caller names the person who makes a call. As returns a context in which calls are made in that name.
	Caller(ctx context.Context) string
	As(ctx context.Context, person string) context.Context
	// Entitled returns an error if the person no longer has a role.
	Entitled(person string, need api.Need) error
	// HasHeardHosts reports whether each host has reported to this leader, or counts as silent.
	HasHeardHosts() bool
	// Changed is called after each step.
	Changed()
}

const (
	// lookEvery is how often a Runner looks for recorded operations that nobody runs.
	lookEvery = time.Second
	// rememberFor is how long an ended operation stays in memory, where it still has its passing reports.
	rememberFor = 10 * time.Minute
)

// Runner runs the operations of one leadership term. It implements api.Operating.
type Runner struct {
	term   context.Context
	calls  api.Calls
	leader Leader

	mu        sync.Mutex
	jobs      map[string]*job
	withdrawn map[string]time.Time // IDs that were cancelled before their request had arrived
	work      sync.WaitGroup
}

// New returns the Runner for a term that ends with ctx.
func New(term context.Context, calls api.Calls, leader Leader) *Runner {
	return &Runner{term: term, calls: calls, leader: leader, jobs: map[string]*job{}, withdrawn: map[string]time.Time{}}
}

// Serve continues the operations of earlier leaders. It returns when the term has ended, and no step is under way.
func (r *Runner) Serve(ctx context.Context) {
	for ctx.Err() == nil {
		r.takeUp()
		r.forgetOld()
		wait.Sleep(ctx, lookEvery)
	}
	r.forgetOld() // whoever takes the lock after this sees that the term has ended, and begins nothing
	r.work.Wait()
}

// takeUp runs the recorded operations that have not ended, unless this leader does already.
func (r *Runner) takeUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.leader.Recorded() {
		if !o.HasEnded() && r.jobs[o.ID] == nil && r.term.Err() == nil {
			r.takeUpLocked(o)
		}
	}
}

func (r *Runner) takeUpLocked(o record.Operation) *job {
	j := r.newJob(o)
	j.state.Continued++
	r.jobs[o.ID] = j
	r.work.Go(j.carryOut)
	return j
}

func (r *Runner) forgetOld() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.withdrawn, func(_ string, at time.Time) bool { return time.Since(at) > rememberFor })
	maps.DeleteFunc(r.jobs, func(_ string, j *job) bool {
		o := j.summary()
		return o.HasEnded() && time.Since(o.Ended) > rememberFor
	})
}

// Submit implements api.Operating.
func (r *Runner) Submit(ctx context.Context, req api.OperationRequest) (api.Operation, error) {
	v, known := verbs[req.Verb]
	if !known {
		return api.Operation{}, errs.New(errs.Invalid, "%.40q is no kind of operation", req.Verb)
	}
	id := cmp.Or(req.ID, api.NewOperationID())
	if err := workload.ValidName("operation", id); err != nil {
		return api.Operation{}, err
	}
	if j, err := r.find(id); err == nil {
		return j.summary(), nil
	}
	r.takeUp()
	if j := r.underWay(req); j != nil {
		return j.summary(), j.refuseAgain()
	}

	state := api.Operation{ID: id, Verb: req.Verb, State: api.OperationRunning, By: r.leader.Caller(ctx), Began: time.Now().UTC()}
	j := r.newJob(record.Operation{Operation: state, Work: &record.Work{Request: req}})
	if err := v.check(ctx, j); err != nil || req.DryRun {
		j.end(err)
		return j.snapshot(), err
	}
	return r.begin(ctx, j)
}

// begin records and starts a checked operation, unless an equal one has begun during the check.
func (r *Runner) begin(ctx context.Context, j *job) (api.Operation, error) {
	r.mu.Lock()
	other := cmp.Or(r.jobs[j.id], r.underWayLocked(j.req))
	err := ctx.Err()
	if other != nil && other.id != j.id {
		err = other.refuseAgain()
	}
	if _, is := r.withdrawn[j.id]; is {
		err = context.Canceled
	}
	if r.term.Err() != nil {
		err = errTermEnded()
	}
	if other != nil || err != nil {
		r.mu.Unlock()
		j.cancel()
		return cmp.Or(other, j).summary(), err
	}
	r.jobs[j.id] = j
	r.work.Add(1)
	r.mu.Unlock()

	if err := j.save(); err != nil { // if the entry is in the log all the same, takeUp finds it
		j.end(err)
		r.work.Done()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.jobs, j.id)
		return api.Operation{}, err
	}
	begun := j.summary()
	go func() {
		defer r.work.Done()
		j.carryOut()
	}()
	return begun, nil
}

// refuseAgain returns an error if an equal request may not join a job.
func (j *job) refuseAgain() error {
	if verbs[j.req.Verb].again != isRefused {
		return nil
	}
	return errs.New(errs.Conflict, "another operation on %s is under way: %s does the same", j.summary().On.Name, j.id).
		WithNext("drover watch %s follows it; then try again", j.id)
}

// underWay returns the job that a request joins, or nil.
func (r *Runner) underWay(req api.OperationRequest) *job {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.underWayLocked(req)
}

func (r *Runner) underWayLocked(req api.OperationRequest) *job {
	if verbs[req.Verb].again == beginsAnew {
		return nil
	}
	key := keyOf(req)
	for _, j := range r.jobs {
		if o := j.summary(); j.key == key && !o.HasEnded() && o.CancelledBy == "" {
			return j
		}
	}
	return nil
}

// keyOf returns a key that is equal for all requests for the same work.
func keyOf(req api.OperationRequest) string {
	req.ID = ""
	req.Recover.Reason = ""
	if req.Site != nil {
		site := *req.Site
		site.Off = slices.Sorted(slices.Values(site.Off))
		site.Reason = ""
		site.Point = site.Point.UTC()
		req.Site = &site
	}
	text, _ := json.Marshal(req) // it has nothing that JSON cannot hold
	return string(text)
}

// find returns the job with an ID. For an operation that has ended long ago, it makes one from the record.
func (r *Runner) find(id string) (*job, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if j := r.jobs[id]; j != nil {
		return j, nil
	}
	if r.term.Err() != nil {
		return nil, errTermEnded()
	}
	for _, o := range r.leader.Recorded() {
		switch {
		case o.ID != id:
		case o.HasEnded():
			return &job{id: id, state: o.Operation}, nil
		default:
			return r.takeUpLocked(o), nil
		}
	}
	return nil, errs.New(errs.NotFound, "no operation is called %q", id).WithNext("drover list operations")
}

func errTermEnded() error {
	return errs.New(errs.Unavailable, "the leader has changed").WithNext("drover list operations shows what goes on")
}

// Operations implements api.Operating.
func (r *Runner) Operations(context.Context) ([]api.Operation, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := []api.Operation{}
	for _, j := range r.jobs {
		all = append(all, j.summary())
	}
	for _, o := range r.leader.Recorded() {
		if r.jobs[o.ID] == nil {
			o.Reports = nil
			all = append(all, o.Operation)
		}
	}
	slices.SortFunc(all, func(a, b api.Operation) int { return cmp.Or(b.Began.Compare(a.Began), cmp.Compare(a.ID, b.ID)) })
	return all, nil
}

// Operation implements api.Operating.
func (r *Runner) Operation(_ context.Context, id string) (api.Operation, error) {
	j, err := r.find(id)
	if err != nil {
		return api.Operation{}, err
	}
	return j.snapshot(), nil
}

// WatchOperation implements api.Operating.
func (r *Runner) WatchOperation(ctx context.Context, id string, f func(api.Operation) error) error {
	j, err := r.find(id)
	if err != nil {
		return err
	}
	var sent uint64
	for {
		changed := j.changed.Next()
		news, more := j.after(sent)
		if err := f(news); err != nil || news.HasEnded() {
			return err
		}
		if n := len(news.Reports); n > 0 {
			sent = news.Reports[n-1].Number
		}
		if more {
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.term.Done():
			return errTermEnded()
		}
	}
}

// CancelOperation implements api.Operating.
func (r *Runner) CancelOperation(ctx context.Context, id string) (api.Operation, error) {
	r.mu.Lock()
	r.withdrawn[id] = time.Now()
	r.mu.Unlock()
	j, err := r.find(id)
	if err != nil {
		return api.Operation{}, err
	}
	err = j.askToEnd(r.leader.Caller(ctx))
	return j.summary(), err
}
