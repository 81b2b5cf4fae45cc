package web

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/protocol"
)

const (
	// failureShownFor is how long the overview lists a failed operation, unless it is repeated.
	failureShownFor = 24 * time.Hour
	// maxSentForms is for how many results the server remembers the form.
	maxSentForms = 100
)

// operating returns what runs operations: the leader, or this process while the leader's release has none.
func (s *Server) operating(cluster api.ClusterStatus) api.Operating {
	isPrevious := func(c api.CoordinatorState) bool { return c.Name == cluster.Leader && c.Reads == protocol.Previous }
	if slices.ContainsFunc(cluster.Coordinators, isPrevious) {
		return s.here()
	}
	return s.cluster.Coordinator()
}

// target returns the order's subject as an operation takes it.
func (o order) target() string {
	if o.on.Kind == api.KindSet {
		return o.on.String()
	}
	return o.on.Name
}

// submit begins an operation, and returns its page.
func (o order) submit(ctx context.Context, req api.OperationRequest) (string, error) {
	begun, err := o.page.operating.Submit(ctx, req)
	return operationPage(begun.ID), err
}

func operationPage(id string) string { return pageOf(api.Subject{Kind: kindOperation, Name: id}) }

// operate returns the action of a verb that needs only its target.
func operate(verb api.Verb) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		return o.submit(ctx, api.OperationRequest{Verb: verb, Target: o.target()})
	}
}

func askCancel(ctx context.Context, o order, q *question) error {
	op, err := o.page.operating.Operation(ctx, o.on.Name)
	q.Title = "Cancel “" + operationTitle(op) + "”"
	q.Confirm = "Cancel it"
	return err
}

func cancelOperation(ctx context.Context, o order) (string, error) {
	_, err := o.page.operating.CancelOperation(ctx, o.on.Name)
	return "", err
}

// sentForms remembers the forms that have led to the latest results. The cluster does not return an operation's request.
type sentForms struct {
	mu      sync.Mutex
	results []string
	forms   []sentForm
}

func (s *sentForms) keep(result string, form sentForm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := max(0, len(s.results)+1-maxSentForms)
	s.results = append(s.results[oldest:], result)
	s.forms = append(s.forms[oldest:], form)
}

// of returns the form that has led to a page, or nil.
func (s *sentForms) of(result string) *sentForm {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.results, result); i >= 0 {
		return new(s.forms[i])
	}
	return nil
}

// operationDetail is an operation with its reports sorted by how they are shown.
type operationDetail struct {
	api.Operation
	Progress []string // the latest, while it runs
	Outcomes []api.Report
	Drills   []drillRow
	Notes    []string
	Prepared *api.Preparation // with what is still missing
	// IsSummary says that the key's role may not read the reports.
	IsSummary bool
}

func readOperation(ctx context.Context, _ api.Calls, p *page) (any, error) {
	op, err := p.operating.Operation(ctx, p.Name)
	isSummary := errs.KindOf(err) == errs.Forbidden
	if isSummary {
		op, err = findOperation(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	p.Title = operationTitle(op)
	switch op.State {
	case api.OperationRunning:
		p.Buttons = p.Offer(kindOperation, op.ID, "cancel-operation")
	case api.OperationFailed, api.OperationCancelled:
		p.Sent = p.sent.of(operationPage(op.ID))
		if p.Sent == nil {
			p.Buttons = p.Offer(op.On.Kind, op.On.Name, string(op.Verb))
		}
	}
	d := describeOperation(op)
	d.IsSummary = isSummary
	return d, nil
}

func findOperation(ctx context.Context, p *page) (api.Operation, error) {
	all, err := p.operating.Operations(ctx)
	i := slices.IndexFunc(all, func(o api.Operation) bool { return o.ID == p.Name })
	if i < 0 {
		return api.Operation{}, cmp.Or[error](err, errs.New(errs.NotFound, "no operation is called %.100q", p.Name))
	}
	return all[i], nil
}

func describeOperation(op api.Operation) operationDetail {
	d := operationDetail{Operation: op}
	for _, r := range op.Reports {
		switch {
		case r.Drill != nil:
			d.Drills = slices.DeleteFunc(d.Drills, func(row drillRow) bool { return row.Workload == r.Drill.Workload })
			d.Drills = append(d.Drills, drillRow{r.Drill.DrillResult, &api.Drill{ID: r.Drill.Drill, By: op.By, Began: op.Began}})
		case r.Passing:
			d.Progress = append(d.Progress, progressText(r))
		case r.Note != "":
			d.Notes = append(d.Notes, r.Note)
		case r.Preparation != nil:
			d.Prepared = new(*r.Preparation)
			d.Prepared.Missing = r.Preparation.Left
		}
	}
	if d.Prepared != nil {
		d.Notes = append(d.Notes, d.Prepared.Notes...)
	}
	for _, r := range op.Results() {
		switch {
		case r.Drill != nil:
			continue
		case op.CancelledBy != "" && r.Failure != nil && errs.KindOf(r.Failure.Err()) == errs.Aborted:
			r.Failure = &api.Failure{Error: "cancelled before it was done"}
		case r.Recovered != nil:
			d.Notes = append(d.Notes, r.Recovered.Workload.Status.Notes...)
		case r.Workload != nil:
			d.Notes = append(d.Notes, r.Workload.Status.Notes...)
		}
		d.Outcomes = append(d.Outcomes, r)
	}
	d.Progress = slices.Compact(d.Progress)
	return d
}

// progressText describes a passing report.
func progressText(r api.Report) string {
	switch {
	case r.Fetching != nil:
		return "fetching the restore point of " + r.Name
	case r.Workload != nil:
		return "waiting for the first restore point of " + r.Name
	}
	return r.Text()
}

// readOpenOperations lets a page show the operations that run or have failed: all, or those on its subjects.
func readOpenOperations(ctx context.Context, p *page, on ...api.Subject) error {
	all, err := p.operating.Operations(ctx)
	if len(on) > 0 {
		all = slices.DeleteFunc(all, func(o api.Operation) bool { return !slices.Contains(on, o.On) })
	}
	p.Operations = first(10, openOperations(all, p.Time))
	return err
}

// openOperations returns those that run, and those that have failed lately and were not repeated. The newest come first.
func openOperations(all []api.Operation, now time.Time) (open []api.Operation) {
	isRepeated := map[string]bool{}
	for _, o := range all {
		title := operationTitle(o)
		isFailure := o.State == api.OperationFailed && now.Sub(o.Ended) < failureShownFor && !isRepeated[title]
		if isFailure || !o.HasEnded() {
			open = append(open, o)
		}
		isRepeated[title] = true
	}
	return open
}
