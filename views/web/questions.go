package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// actWithin bounds an action, which may wait for the doctor.
const actWithin = 2 * time.Minute

const (
	// stepField marks a posted form that asks for the next question, and confirms nothing.
	stepField = "step"
	// checkedField has the fields as they were when the question's findings were made.
	checkedField = "checked"
)

// question is an action that awaits confirmation. It has a page of its own: on a live page, a row can move under the pointer.
type question struct {
	action
	Title string
	Back  string
	// Confirm labels the button that acts. It is "" if the action would be refused.
	Confirm string
	// Form has the fields' values. After a failure or a further check, they are those that were sent.
	Form url.Values
	// Err is why the action has failed. IsChanged says that it was not tried, because the fields had not been checked.
	Err       error
	IsChanged bool

	// An action's ask sets at most one of these.
	Move        *findings
	Preview     *preview
	Protect     *protectForm
	Recover     *recovery
	Found       *discovery
	Missing     *api.Preparation
	Maintenance *maintenanceForm
	Resume      *resumption
}

// Checked returns the fields on which the question's findings depend, as one value.
func (q *question) Checked() string {
	fields := url.Values{}
	for _, name := range q.checked {
		if value := q.Form.Get(name); value != "" {
			fields.Set(name, value)
		}
	}
	return fields.Encode()
}

// sentForm is a form as it was posted, with which a page can lead back to its question.
type sentForm struct {
	Path   string
	Fields url.Values
}

// fieldsOf returns a request's fields. A link may propose where and how to move, and which hosts to maintain. It cannot
// propose a command, or say that a host is off.
func fieldsOf(r *http.Request) (url.Values, error) {
	if r.Method == http.MethodPost {
		if r.ParseForm() != nil { // a target that was lost must not become "anywhere"
			return nil, errs.New(errs.Invalid, "the form cannot be read")
		}
		return r.PostForm, nil
	}
	fields := url.Values{}
	for _, name := range []string{"to", "mode", "host", "like"} {
		if values := r.URL.Query()[name]; values != nil {
			fields[name] = values
		}
	}
	return fields, nil
}

func checkName(on api.Subject) error {
	switch on.Kind {
	case api.KindMigration:
		return migration.ID(on.Name).Valid()
	case api.KindSet, api.KindCluster: // neither becomes part of a call's path
		return nil
	}
	return workload.ValidName(on.Kind.Word(), on.Name)
}

// newQuestion finds a request's action, and a coordinator that answers.
func (s *Server) newQuestion(ctx context.Context, r *http.Request, p *page) (*question, order, error) {
	if !s.options.Control {
		return nil, order{}, errs.New(errs.Forbidden, "this page only reads").WithNext("drover web --control")
	}
	a, known := actionNamed(r.PathValue("action"))
	if !known {
		return nil, order{}, errs.New(errs.NotFound, "there is no such action")
	}
	on := a.subject(p.Name)
	fields, err := fieldsOf(r)
	if err := cmp.Or(err, checkName(on)); err != nil {
		return nil, order{}, err
	}
	p.Title = a.Verb + " " + on.Name
	if r.Method == http.MethodPost {
		p.Sent = &sentForm{a.path(on), fields}
	}
	p.Overview, err = s.cluster.Overview(ctx, api.OverviewQuery{})
	if err != nil {
		return nil, order{}, err
	}
	if !p.may(a.need) {
		return nil, order{}, errs.New(errs.Forbidden, "%s may not do this: it takes the role %s", who(p.Caller), a.need).
			WithNext("start drover web with the --identity of somebody who has that role")
	}
	p.operating = s.operating(p.Cluster)
	q := &question{action: a, Title: p.Title, Confirm: p.Title, Back: cmp.Or(pageOf(on), "health"), Form: fields}
	return q, order{s.cluster.Coordinator(), p, on, fields, s.options.Moves}, nil
}

// serveQuestion asks for confirmation, or acts if it has got that. It does not try again after an error, because the call may
// have had its effect: it shows the form again, as it was sent.
func (s *Server) serveQuestion(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), actWithin)
	defer cancel()
	p := s.newPage(r)
	q, o, err := s.newQuestion(ctx, r, p)
	if err != nil {
		s.fail(w, p, err)
		return
	}
	switch {
	case r.Method != http.MethodPost || q.Form.Has(stepField):
	case q.Form.Get(checkedField) != q.Checked():
		q.IsChanged = true
	default:
		var result string
		result, q.Err = s.act(ctx, q.action, o)
		if q.Err == nil {
			http.Redirect(w, r, s.Path()+cmp.Or(result, q.Back), http.StatusSeeOther)
			return
		}
	}
	if q.ask != nil {
		err = q.ask(ctx, o, q)
	}
	if err != nil {
		s.fail(w, p, cmp.Or(q.Err, err))
		return
	}
	status, template := http.StatusOK, "question"
	if q.Err != nil {
		status = errs.KindOf(q.Err).HTTPStatus()
	}
	if q.Found != nil || q.Maintenance != nil {
		template = q.Name
	}
	p.Title, p.Detail = q.Title, q
	s.render(w, p, template, status)
}

// act carries a confirmed action out, also if the browser leaves meanwhile. A second click joins the first.
func (s *Server) act(ctx context.Context, a action, o order) (result string, _ error) {
	sent := *o.page.Sent
	v, err, _ := s.acting.Do(sent.Path+"?"+sent.Fields.Encode(), func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actWithin)
		defer cancel()
		defer s.recent.forget()
		return a.do(ctx, o)
	})
	result, _ = v.(string) // as do returns it
	switch {
	case err == nil:
		s.sent.keep(result, sent)
	case errors.Is(err, context.DeadlineExceeded):
		err = errs.New(errs.Timeout, "the cluster has not answered within %s, and may have acted", actWithin).
			WithNext("look at the activity before you try again")
	}
	return result, err
}
