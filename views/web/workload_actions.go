package web

import (
	"context"
	"slices"
	"strings"

	"drover/configs"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func lives(s workload.State) bool  { return s == workload.Running || s == workload.Stopped }
func isGone(s workload.State) bool { return s == workload.Exited || s == workload.Lost }

// fitting returns the names of the actions that fit, in the order in which they are offered.
func fitting(fits map[string]bool) (names []string) {
	for _, a := range actions {
		if fits[a.Name] {
			names = append(names, a.Name)
		}
	}
	return names
}

// workloadActions names the actions that make sense for a workload as it is.
func workloadActions(w api.Workload) []string {
	if w.Migration != "" {
		return nil
	}
	s := w.Status.State
	return fitting(map[string]bool{
		"migrate": lives(s),
		"start":   isGone(s),
		"restart": lives(s) && (w.Spec.Supervised() || w.Spec.Traits().Sandboxed),
		"stop":    lives(s),
		"protect": lives(s),
		"drill":   w.Newest != nil,
		"recover": w.Newest != nil && (isGone(s) || s == workload.Silent),
		"release": lives(s) && w.Spec.Kind == workload.Adopt && w.Protection == nil && w.Newest == nil,
	})
}

// setActions is workloadActions for a set, without its move.
func setActions(members []api.WorkloadRow) []string {
	some := func(is func(api.WorkloadRow) bool) bool { return slices.ContainsFunc(members, is) }
	if some(func(m api.WorkloadRow) bool { return m.Migration != "" }) {
		return nil
	}
	someLive := some(func(m api.WorkloadRow) bool { return lives(m.State) })
	hasPoint := some(func(m api.WorkloadRow) bool { return !m.Point.IsZero() })
	return fitting(map[string]bool{
		"start":   some(func(m api.WorkloadRow) bool { return isGone(m.State) && !m.End.IsCarried() }),
		"restart": someLive,
		"stop":    someLive,
		"protect": someLive,
		"drill":   hasPoint,
		"recover": hasPoint && !someLive,
		"release": someLive && !hasPoint && !some(func(m api.WorkloadRow) bool { return m.Adopted == "" || m.Every > 0 }),
	})
}

// retitle makes a question one about a set.
func (q *question) retitle(set string) {
	q.Title = q.Verb + " the set " + set
	q.Confirm = q.Title
	q.Back = pageOf(api.Subject{Kind: api.KindSet, Name: set})
}

// takesSet words the question of an action that takes a workload's whole set, if it is in one. It returns the workload that
// the order names, or that stands for its set.
func (q *question) takesSet(ctx context.Context, o order) (api.Workload, error) {
	w, err := operation.FindMember(ctx, o.Calls, o.target(), false)
	if err != nil || w.SetName() == "" {
		return w, err
	}
	others, err := operation.Others(ctx, o.Calls, w)
	q.retitle(w.SetName())
	q.Effect += " That goes for all services of the set: " + strings.Join(namesOf(append(others, w)), ", ") + "."
	return w, err
}

func namesOf(all []api.Workload) (names []string) {
	for _, w := range all {
		names = append(names, w.Name)
	}
	slices.Sort(names)
	return names
}

// askLife asks before a start, a stop, a restart or a release, which take a set only if they name it.
func askLife(ctx context.Context, o order, q *question) error {
	if o.on.Kind != api.KindSet {
		return nil
	}
	_, err := q.takesSet(ctx, o)
	return err
}

func askDrill(ctx context.Context, o order, q *question) error {
	_, err := q.takesSet(ctx, o)
	return err
}

// protectForm names the workload that gets the form's probes, and has those that it has now.
type protectForm struct {
	Probed string
	Probes []workerapi.Probe
}

func askProtect(ctx context.Context, o order, q *question) error {
	w, err := q.takesSet(ctx, o)
	q.Protect = &protectForm{Probed: w.Name}
	every := "1m"
	if w.Protection != nil {
		every = w.Protection.Every.String()
		q.Protect.Probes = w.Protection.Probes
		q.Effect += " It is protected already, and keeps the settings that this form lacks."
	}
	if !q.Form.Has("every") {
		q.Form.Set("every", every)
	}
	return err
}

func protect(ctx context.Context, o order) (string, error) {
	every, err := configs.ParseDuration(o.field("every"))
	if err != nil {
		return "", errs.New(errs.Invalid, "the time between points: %w", err)
	}
	settings := api.Protection{Every: every, Copies: 1}
	if at := o.field("tcp"); at != "" {
		settings.Probes = append(settings.Probes, workerapi.Probe{TCP: at})
	}
	if at := o.field("http"); at != "" {
		settings.Probes = append(settings.Probes, workerapi.Probe{HTTP: strings.TrimPrefix(at, "http://")})
	}
	if line := o.field("command"); line != "" {
		settings.Probes = append(settings.Probes, api.CommandProbe(line))
	}
	return o.submit(ctx, api.OperationRequest{
		Verb: api.VerbProtect, Target: o.target(), Protect: api.ProtectRequest{Settings: settings, Given: []string{"every"}},
	})
}
