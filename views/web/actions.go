package web

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// actWithin bounds an action, which may wait for the doctor.
const actWithin = 2 * time.Minute

// action is an operation that --control allows. No action removes a workload or forces anything; that needs the command
// line.
type action struct {
	Name, Verb, Effect string
	kind               api.Kind // of what it acts on; "" is a code
	// do acts, and returns the page that shows the result, or "" for the page of what it acted on.
	do func(context.Context, order) (string, error)
}

// order holds an action's arguments.
type order struct {
	api.Calls
	name  string
	form  url.Values
	moves workerapi.MoveOptions
}

func (o order) field(name string) string { return strings.TrimSpace(o.form.Get(name)) }

// target returns the host that a move is to go to.
func (o order) target() string { return cmp.Or(o.field("to"), "anywhere") }

// options returns the options of a single move, with the mode that the form has chosen.
func (o order) options() workerapi.MoveOptions {
	m := o.moves
	if m.Mode = cmp.Or(migration.Mode(o.field("mode")), m.Mode); m.Mode == migration.Live {
		m.Mode = "" // which older coordinators understand too
	}
	return m
}

const coldEffect = "The workload's files are copied while it runs. Then it is stopped, and starts anew on the target: its memory and connections are lost."

var actions = []action{
	{"cordon", "Cordon", "Nothing new is placed on the host. What runs there stays.", api.KindHost, cordon(true)},
	{"uncordon", "Uncordon", "Workloads may be placed on the host again.", api.KindHost, cordon(false)},
	{"drain", "Drain", "The host is cordoned, and its workloads move to other hosts.", api.KindHost, drain},
	{"return", "Return workloads to", "The host is uncordoned, and gets back what drains took from it.", api.KindHost, bringBack},
	{"migrate", "Migrate", "The workload is copied while it runs, pauses, and continues on the target.", api.KindWorkload, migrate},
	{"start", "Start", "The workload starts anew on its host, with the files that it has left.", api.KindWorkload, start},
	{"stop", "Stop", "The workload gets SIGTERM, and SIGKILL after 10 seconds. Its files stay.", api.KindWorkload, stop},
	{"protect", "Protect", "Another host keeps a restore point. Each point pauses the workload briefly.", api.KindWorkload, protect},
	{"drill", "Drill", "A copy starts from the newest restore point, cut off from the network, and is removed again.", api.KindWorkload, drill},
	{"recover", "Recover", "The workload continues from its newest restore point. What it has done since is lost.", api.KindWorkload, recoverIt},
	{"abort", "Abort", "The workload stays on its source, unless the move is already decided.", api.KindMigration, abort},
	{"pause", "Pause", "The plan begins no further move. Those under way continue.", api.KindPlan, steer(api.PlanPaused)},
	{"resume", "Resume", "The plan begins moves again.", api.KindPlan, steer(api.PlanRunning)},
	{"cancel", "Cancel", "The plan ends, and its undecided moves are aborted.", api.KindPlan, steer(api.PlanCancelled)},
	{"mute", "Mute", "The code does not count for an hour, or until it gets worse.", "", mute(time.Hour)},
	{"unmute", "Unmute", "The code counts again.", "", mute(0)},
}

func cordon(on bool) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.Cordon(ctx, o.name, on)
		return "", err
	}
}

func steer(to api.PlanState) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.SteerPlan(ctx, o.name, to)
		return "", err
	}
}

func mute(d time.Duration) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.Mute(ctx, api.MuteRequest{Code: o.name, For: d})
		return "", err
	}
}

func drain(ctx context.Context, o order) (string, error) {
	return planPage(o.Drain(ctx, api.DrainRequest{Host: o.name, Options: o.moves}))
}

func bringBack(ctx context.Context, o order) (string, error) {
	return planPage(o.Return(ctx, api.ReturnRequest{Hosts: []string{o.name}, Options: o.moves}))
}

func planPage(r api.DrainReport, err error) (string, error) {
	if r.Plan == "" {
		return "", err
	}
	return "plan/" + r.Plan, err
}

func migrate(ctx context.Context, o order) (string, error) {
	m, err := o.Migrate(ctx, api.MigrateRequest{Workload: o.name, To: o.target(), Options: o.options()})
	return "migration/" + string(m.ID), err
}

func abort(ctx context.Context, o order) (string, error) {
	_, err := o.AbortMigration(ctx, migration.ID(o.name), "aborted on the page")
	return "", err
}

// question is an action that awaits confirmation.
type question struct {
	action
	Back    string
	To      string
	Preview *api.DrainReport
	Doctor  *findings
	Recover *recovery
}

// prepare finds a request's action, and a coordinator that answers.
func (s *Server) prepare(ctx context.Context, r *http.Request, p *page) (q question, err error) {
	if !s.options.Control {
		return q, errs.New(errs.Forbidden, "this page only reads").WithNext("drover web --control")
	}
	for _, a := range actions {
		if a.Name == r.PathValue("action") {
			q = question{action: a, Back: cmp.Or(pageOf(api.Subject{Kind: a.kind, Name: p.Name}), "health")}
		}
	}
	if q.do == nil {
		return q, errs.New(errs.NotFound, "there is no such action")
	}
	if err = workload.ValidName(cmp.Or(string(q.kind), "code"), p.Name); q.kind == api.KindMigration {
		err = migration.ID(p.Name).Valid()
	}
	if err != nil {
		return q, err
	}
	p.Title = q.Verb + " " + p.Name
	p.Overview, err = s.cluster.Overview(ctx, api.OverviewQuery{})
	return q, err
}

// serveQuestion asks for confirmation on a page of its own: on a live page, a row can move under the pointer.
func (s *Server) serveQuestion(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), actWithin)
	defer cancel()
	p := s.newPage(r)
	q, err := s.prepare(ctx, r, p)
	if err == nil {
		err = q.dryRun(ctx, order{api.CallsOf(s.cluster.Coordinator()), p.Name, r.URL.Query(), s.options.Moves})
	}
	p.Detail = q
	s.render(w, p, "question", err)
}

// dryRun asks what the action would do, if the cluster can tell.
func (q *question) dryRun(ctx context.Context, o order) (err error) {
	switch q.Name {
	case "drain":
		var report api.DrainReport
		report, err = o.Drain(ctx, api.DrainRequest{Host: o.name, Options: o.moves, DryRun: true})
		q.Preview = &report
	case "migrate":
		q.To, q.Doctor = o.field("to"), examine(ctx, o)
		if q.Doctor.Cold {
			q.Effect = coldEffect
		}
	case "recover":
		q.Recover, err = dryRunRecovery(ctx, o)
	}
	return err
}

// serveAction acts once. It does not try again after an error, because the call may have had its effect.
func (s *Server) serveAction(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), actWithin)
	defer cancel()
	p, result := s.newPage(r), ""
	q, err := s.prepare(ctx, r, p)
	if err == nil && r.ParseForm() != nil { // a target that was lost must not become "anywhere"
		err = errs.New(errs.Invalid, "the form cannot be read")
	}
	if err == nil {
		result, err = q.do(ctx, order{api.CallsOf(s.cluster.Coordinator()), p.Name, r.PostForm, s.options.Moves})
	}
	if err != nil {
		s.render(w, p, "", err)
		return
	}
	http.Redirect(w, r, s.Path()+cmp.Or(result, q.Back), http.StatusSeeOther)
}
