package web

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// action is something that --control allows. No action deletes data or forces anything; that needs the command line.
type action struct {
	Name string
	// Verb begins the title of its question, and its first word labels the button that leads there.
	Verb   string
	Effect string

	need api.Need
	// kinds are those of what it acts on. A name without a prefix such as set/ is of the first.
	kinds []api.Kind
	// ask, if not nil, adds to the question what the action would do. checked names the fields on which that depends.
	ask     func(context.Context, order, *question) error
	checked []string
	// do acts, and returns the page that shows the result, or "" for the page of what it acted on.
	do func(context.Context, order) (string, error)
}

// order holds an action's arguments.
type order struct {
	api.Calls
	page  *page
	on    api.Subject
	form  url.Values
	moves workerapi.MoveOptions
}

func (o order) field(name string) string { return strings.TrimSpace(o.form.Get(name)) }

// kindCode and kindOperation are kinds of what only the page treats as a subject.
const (
	kindCode      api.Kind = "code"
	kindOperation api.Kind = "operation"
)

var (
	onHost        = []api.Kind{api.KindHost}
	onService     = []api.Kind{api.KindWorkload, api.KindSet}
	onPlan        = []api.Kind{api.KindPlan}
	onMaintenance = []api.Kind{api.KindMaintenance}
	onCode        = []api.Kind{kindCode}
)

var actions = []action{
	{
		Name: "cordon", Verb: "Cordon", need: api.NeedMover, kinds: onHost, do: cordon(true),
		Effect: "Nothing new is placed on the host. What runs there stays.",
	}, {
		Name: "uncordon", Verb: "Uncordon", need: api.NeedMover, kinds: onHost, do: cordon(false),
		Effect: "Services may be placed on the host again.",
	}, {
		Name: "drain", Verb: "Drain", need: api.NeedMover, kinds: onHost, ask: askDrain, checked: planFields, do: drain,
		Effect: "The host is cordoned, and its services move to other hosts.",
	}, {
		Name: "return", Verb: "Return services to", need: api.NeedMover, kinds: onHost, ask: askReturn, checked: planFields, do: bringBack,
		Effect: "The host is uncordoned, and gets back what drains took from it.",
	}, {
		Name: "adopt", Verb: "Adopt the services of", need: api.NeedOperator, kinds: onHost, ask: askAdopt, do: adopt,
		Effect: "drover takes charge of them as they run. Nothing is restarted, and Release undoes it.",
	}, {
		Name: "prepare", Verb: "Prepare", need: api.NeedOperator, kinds: onHost, ask: askPrepare, do: operate(api.VerbPrepare),
		Effect: "The host gets the users, packages and files that the other hosts' services need. Their units there are disabled. " +
			"Nothing is started, and no file is replaced.",
	}, {
		Name: "maintain", Verb: "Maintain", need: api.NeedAdmin, kinds: []api.Kind{api.KindCluster}, ask: askMaintain, do: beginMaintenance,
		Effect: "Each host in turn is drained, runs the command, and is used again once it is back.",
	}, {
		Name: "migrate", Verb: "Move", need: api.NeedMover, kinds: []api.Kind{api.KindWorkload}, ask: askMove, checked: moveFields, do: migrate,
		Effect: "The service is copied while it runs, pauses, and continues on the target.",
	}, {
		Name: "start", Verb: "Start", need: api.NeedOperator, kinds: onService, ask: askLife, do: operate(api.VerbStart),
		Effect: "The service starts anew on its host, with the files that it has left.",
	}, {
		Name: "restart", Verb: "Restart", need: api.NeedOperator, kinds: onService, ask: askLife, do: operate(api.VerbRestart),
		Effect: "The service is stopped and started. Its memory and connections are lost; its files stay.",
	}, {
		Name: "stop", Verb: "Stop", need: api.NeedOperator, kinds: onService, ask: askLife, do: operate(api.VerbStop),
		Effect: "The service is asked to end, a unit or container as its manager would ask it. Its files stay.",
	}, {
		Name: "protect", Verb: "Protect", need: api.NeedOperator, kinds: onService, ask: askProtect, do: protect,
		Effect: "Another host keeps a restore point. Each point pauses the service briefly.",
	}, {
		Name: "drill", Verb: "Drill", need: api.NeedOperator, kinds: onService, ask: askDrill, do: operate(api.VerbDrill),
		Effect: "A copy starts from the newest restore point, cut off from the network, and is removed again.",
	}, {
		Name: "recover", Verb: "Recover", need: api.NeedOperator, kinds: []api.Kind{api.KindWorkload, api.KindSet, api.KindHost}, ask: askRecover, do: recoverThem,
		Effect: "Each service in the list continues from its newest restore point. What it has done since is lost.",
	}, {
		Name: "release", Verb: "Release", need: api.NeedOperator, kinds: onService, ask: askLife, do: operate(api.VerbRelease),
		Effect: "drover forgets the service, which runs on under its own manager. It can be adopted again. An address in a cluster network is taken away.",
	}, {
		Name: "cancel-operation", Verb: "Cancel", need: api.NeedOperator, kinds: []api.Kind{kindOperation}, ask: askCancel, do: cancelOperation,
		Effect: "No further step begins. What is done stays done, but a restart starts again what it has stopped.",
	}, {
		Name: "abort", Verb: "Abort", need: api.NeedMover, kinds: []api.Kind{api.KindMigration}, do: abort,
		Effect: "The service stays on its source, unless the move is already decided.",
	}, {
		Name: "pause", Verb: "Pause", need: api.NeedMover, kinds: onPlan, do: steer(api.PlanPaused),
		Effect: "The plan begins no further move. Those under way continue.",
	}, {
		Name: "resume", Verb: "Resume", need: api.NeedMover, kinds: onPlan, do: steer(api.PlanRunning),
		Effect: "The plan begins moves again.",
	}, {
		Name: "cancel", Verb: "Cancel", need: api.NeedMover, kinds: onPlan, do: steer(api.PlanCancelled),
		Effect: "The plan ends, and its undecided moves are aborted.",
	}, {
		Name: "pause-maintenance", Verb: "Pause", need: api.NeedAdmin, kinds: onMaintenance, do: steerMaintenance(api.SteerPause),
		Effect: "No further move or command begins. Those under way continue.",
	}, {
		Name: "resume-maintenance", Verb: "Resume", need: api.NeedAdmin, kinds: onMaintenance, ask: askResume, do: resumeMaintenance,
		Effect: "The maintenance goes on.",
	}, {
		Name: "cancel-maintenance", Verb: "Cancel", need: api.NeedAdmin, kinds: onMaintenance, do: steerMaintenance(api.SteerCancel),
		Effect: "The maintenance and its drain end. A running command is not killed.",
	}, {
		Name: "mute", Verb: "Mute", need: api.NeedMover, kinds: onCode, do: mute(time.Hour),
		Effect: "The code does not count for an hour, or until it gets worse.",
	}, {
		Name: "unmute", Verb: "Unmute", need: api.NeedMover, kinds: onCode, do: mute(0),
		Effect: "The code counts again.",
	},
}

func actionNamed(name string) (action, bool) {
	i := slices.IndexFunc(actions, func(a action) bool { return a.Name == name })
	if i < 0 {
		return action{}, false
	}
	return actions[i], true
}

// path returns the address of the action's question about a subject, or "" if it cannot act on that.
func (a action) path(on api.Subject) string {
	switch slices.Index(a.kinds, on.Kind) {
	case -1:
		return ""
	case 0:
		return "do/" + a.Name + "/" + url.PathEscape(on.Name)
	}
	return "do/" + a.Name + "/" + string(on.Kind) + "/" + url.PathEscape(on.Name)
}

// subject reverses path.
func (a action) subject(name string) api.Subject {
	for _, kind := range a.kinds[1:] {
		if rest, is := strings.CutPrefix(name, string(kind)+"/"); is {
			return api.Subject{Kind: kind, Name: rest}
		}
	}
	return api.Subject{Kind: a.kinds[0], Name: name}
}

// button leads to the question of an action.
type button struct{ Path, Label string }

// may reports whether the key's role allows what needs a role. Where the role is not known, the cluster decides later.
func (p *page) may(need api.Need) bool {
	caller, err := pki.ParsePrincipal(p.Caller)
	return err != nil || need.Admits(caller)
}

// Offer returns buttons for those of the named actions that the page and the key allow.
func (p *page) Offer(kind api.Kind, name string, named ...string) (buttons []button) {
	for _, n := range named {
		a, known := actionNamed(n)
		path := a.path(api.Subject{Kind: kind, Name: name})
		if known && path != "" && p.Control && p.may(a.need) {
			label, _, _ := strings.Cut(a.Verb, " ")
			buttons = append(buttons, button{path, label})
		}
	}
	return buttons
}

// Remedy returns the buttons of the actions that may end a problem.
func (p *page) Remedy(problem api.Problem) []button {
	isDown := problem.Code == reason.HostSilent || problem.Code == reason.WorkloadLost
	if isDown && problem.Severity == api.HealthError && p.Totals.Protected > 0 {
		return p.Offer(problem.Kind, problem.Name, "recover")
	}
	return nil
}

func cordon(on bool) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.Cordon(ctx, o.on.Name, on)
		return "", err
	}
}

func steer(to api.PlanState) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.SteerPlan(ctx, o.on.Name, to)
		return "", err
	}
}

func mute(d time.Duration) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.Mute(ctx, api.MuteRequest{Code: o.on.Name, For: d})
		return "", err
	}
}

func abort(ctx context.Context, o order) (string, error) {
	_, err := o.AbortMigration(ctx, migration.ID(o.on.Name), "aborted on the page")
	return "", err
}
