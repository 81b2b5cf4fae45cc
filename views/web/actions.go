package web

import (
	"cmp"
	"context"
	"io"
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
	// do acts, and returns the page that shows the result, or "" for the page of what it acted on. It is nil for
	// those in longActions.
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
	m.Mode = cmp.Or(migration.Mode(o.field("mode")), m.Mode)
	if m.Mode == migration.Live {
		m.Mode = "" // the default, as the command line sends it
	}
	return m
}

const coldEffect = "The service's files are copied while it runs. Then it is stopped, and starts anew on the target: its memory and connections are lost."

var actions = []action{
	{"cordon", "Cordon", "Nothing new is placed on the host. What runs there stays.", api.KindHost, cordon(true)},
	{"uncordon", "Uncordon", "Services may be placed on the host again.", api.KindHost, cordon(false)},
	{"drain", "Drain", "The host is cordoned, and its services move to other hosts.", api.KindHost, drain},
	{"return", "Return services to", "The host is uncordoned, and gets back what drains took from it.", api.KindHost, bringBack},
	{"adopt", "Adopt the services of", "drover takes charge of them as they run. Nothing is restarted, and drover release NAME undoes it.", api.KindHost, nil},
	{"prepare", "Prepare", "The host gets the users, packages and files that the other hosts' services need. Their units there are " +
		"disabled. Nothing is started, and no file is replaced.", api.KindHost, nil},
	{"maintain", "Maintain", "Each host in turn is drained, runs the command, and is used again once it is back.", api.KindCluster, maintain},
	{"migrate", "Move", "The service is copied while it runs, pauses, and continues on the target.", api.KindWorkload, migrate},
	{"start", "Start", "The service starts anew on its host, with the files that it has left.", api.KindWorkload, start},
	{"restart", "Restart", "The service is stopped and started. Its memory and connections are lost; its files stay.", api.KindWorkload, restart},
	{"restart-set", "Restart the set", "Each of its services is restarted; a compose project is stopped whole, and then started. " +
		"Their memory and connections are lost; their files stay.", api.KindSet, nil},
	{"stop", "Stop", "A unit or container is stopped as its manager would stop it. " +
		"Any other service gets SIGTERM, and SIGKILL after 10 seconds. Its files stay.", api.KindWorkload, stop},
	{"protect", "Protect", "Another host keeps a restore point. Each point pauses the service briefly.", api.KindWorkload, protect},
	{"drill", "Drill", "A copy starts from the newest restore point, cut off from the network, and is removed again.", api.KindWorkload, drill},
	{"recover", "Recover", "The service continues from its newest restore point. What it has done since is lost.", api.KindWorkload, recoverIt},
	{"abort", "Abort", "The service stays on its source, unless the move is already decided.", api.KindMigration, abort},
	{"pause", "Pause", "The plan begins no further move. Those under way continue.", api.KindPlan, steer(api.PlanPaused)},
	{"resume", "Resume", "The plan begins moves again.", api.KindPlan, steer(api.PlanRunning)},
	{"cancel", "Cancel", "The plan ends, and its undecided moves are aborted.", api.KindPlan, steer(api.PlanCancelled)},
	{"pause-maintenance", "Pause", "No further move or command begins. Those under way continue.", api.KindMaintenance, steerMaintenance(api.SteerPause)},
	{"resume-maintenance", "Resume", "The maintenance goes on. No command runs a second time.", api.KindMaintenance, steerMaintenance(api.SteerResume)},
	{"cancel-maintenance", "Cancel", "The maintenance and its drain end. A running command is not killed.", api.KindMaintenance, steerMaintenance(api.SteerCancel)},
	{"mute", "Mute", "The code does not count for an hour, or until it gets worse.", "", mute(time.Hour)},
	{"unmute", "Unmute", "The code counts again.", "", mute(0)},
}

// longActions run as tasks, and write their progress.
var longActions = map[string]func(context.Context, order, orders, io.Writer) error{"adopt": adopt, "prepare": prepareHost, "restart-set": restartSet}

// stepField marks a posted form that asks for the next question, and confirms nothing.
const stepField = "step"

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

	Items       []joined[api.PlanResult] // of Preview
	Found       *discovery
	Missing     *api.Preparation
	Maintenance *maintenanceForm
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
	if q.Name == "" || s.options.Orders == nil && (q.Name == "adopt" || q.kind == api.KindSet) {
		return q, errs.New(errs.NotFound, "there is no such action")
	}
	switch q.kind {
	case api.KindMigration:
		err = migration.ID(p.Name).Valid()
	case api.KindSet: // its name is only compared with labels
	case api.KindCluster:
		q.Back = "hosts"
	default:
		err = workload.ValidName(cmp.Or(q.kind.Word(), "code"), p.Name)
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
	form, template := r.PostForm, "question"
	if r.Method != http.MethodPost {
		if form = r.URL.Query(); q.Name == "maintain" { // a link cannot propose a command
			form = url.Values{"host": form["host"]}
		}
	}
	if err == nil {
		err = q.dryRun(ctx, order{s.cluster.Coordinator(), p.Name, form, s.options.Moves}, p)
	}
	if p.Detail = q; q.Found != nil || q.Maintenance != nil {
		template = q.Name
	}
	s.render(w, p, template, err)
}

// dryRun asks what the action would do, if the cluster can tell.
func (q *question) dryRun(ctx context.Context, o order, p *page) (err error) {
	switch q.Name {
	case "adopt":
		q.Found, err = discover(ctx, o)
	case "prepare":
		q.Missing, err = preparation(ctx, o, true, io.Discard)
	case "maintain":
		q.Maintenance = planMaintenance(ctx, o, p)
	case "protect":
		q.nameSet(ctx, o, p)
	case "drain":
		var report api.DrainReport
		report, err = o.Drain(ctx, api.DrainRequest{Host: o.name, Options: o.moves, DryRun: true})
		q.Preview, q.Items = &report, setsIn(ctx, o.Calls, p).items(report.Items)
	case "migrate":
		q.To, q.Doctor = o.field("to"), examine(ctx, o)
		if q.Doctor.Cold {
			q.Effect = coldEffect
		}
		q.nameSet(ctx, o, p)
	case "recover":
		q.Recover, err = dryRunRecovery(ctx, o)
	}
	return err
}

// nameSet words the question of an action that takes the workload's whole set, if it is in one.
func (q *question) nameSet(ctx context.Context, o order, p *page) {
	w, _ := o.Workload(ctx, o.name) // the action reports an unknown one
	if set := w.Labels[api.SetLabel]; set != "" {
		p.Title, q.Back = q.Verb+" the set "+set, pageOf(api.Subject{Kind: api.KindSet, Name: set})
		q.Effect += " That goes for all services of the set, together."
	}
}

func taskPath(r *http.Request) string {
	return "doing/" + r.PathValue("action") + "/" + url.PathEscape(r.PathValue("name"))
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
	switch o := (order{s.cluster.Coordinator(), p.Name, r.PostForm, s.options.Moves}); {
	case err != nil:
	case r.PostForm.Has(stepField):
		s.serveQuestion(w, r)
		return
	case q.do != nil:
		result, err = q.do(ctx, o)
		s.recent.forget()
	default:
		result = taskPath(r)
		err = s.tasks.begin(ctx, result, &task{Title: p.Title, Back: q.Back, form: o.form.Encode()}, func(ctx context.Context, notes io.Writer) error {
			defer s.recent.forget()
			return longActions[q.Name](ctx, o, s.options.Orders, notes)
		})
	}
	if err != nil {
		s.render(w, p, "", err)
		return
	}
	http.Redirect(w, r, s.Path()+cmp.Or(result, q.Back), http.StatusSeeOther)
}
