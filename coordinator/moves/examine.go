package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Examination is the result of the doctor's checks of one move, on its source and its target.
type Examination struct {
	target        string
	Inventory     workerapi.Inventory
	Findings      []workerapi.Finding // of both hosts, and of all members of a set
	targetChecked bool                // the target has added its findings
	sourceBoot    string
	targetBoot    string
	resets        bool                // the move may reset them
	replaced      []string            // see Moves.replacedOn
	otherMembers  []examinedMember    // the other members of its set
	ownFindings   []workerapi.Finding // in a set: see OwnFindings
	ranks         map[string]int      // see set.ranks

	objectionsByMember reasons // the NO-GOs of each member that has some
}

// Examine has the source inspect the tree and the target check it, and all that have to move with it. For "anywhere" it
// tries the next best host as long as the doctor refuses. Of the move's options, only ResetConnections and Mode count.
func (mv *Moves) Examine(ctx context.Context, w record.Workload, req api.MigrateRequest) (Examination, error) {
	return mv.examine(ctx, w, req, nil)
}

func (mv *Moves) examine(ctx context.Context, w record.Workload, req api.MigrateRequest, before attempt) (Examination, error) {
	all, err := mv.gather(ctx, w, req)
	if err != nil {
		return Examination{}, err
	}
	if before != nil {
		all.failed = before.restarts()
		return mv.checkTargets(ctx, all, req.To, mv.checkFallback)
	}
	return mv.checkModes(ctx, all, req.To)
}

// setCheck is checkSet or checkFallback.
type setCheck func(ctx context.Context, s *set, target string) (Examination, error)

// checkTargets asks the target to check a set. For Anywhere it tries hosts, the best first, until one accepts.
func (mv *Moves) checkTargets(ctx context.Context, all *set, to string, check setCheck) (Examination, error) {
	w := all.members[0].Workload
	checkOn := func(target string) (Examination, error) {
		exam, err := check(ctx, all, target)
		if err != nil {
			return exam, err
		}
		return exam, exam.refusal(w.Name)
	}
	if to != Anywhere {
		return checkOn(to)
	}
	refused := map[string]string{}
	for {
		target, err := mv.chooseTarget(w, refused)
		if err != nil {
			return Examination{}, err
		}
		exam, err := checkOn(target)
		if err == nil || ctx.Err() != nil || exam.Unfinished() || errors.As(err, new(UnmovableError)) {
			return exam, err
		}
		refused[target] = err.Error()
	}
}

// Inspect has a workload's owner examine its tree.
func (mv *Moves) Inspect(ctx context.Context, w record.Workload) (workerapi.Inventory, error) {
	source, err := mv.fleet.Awake(w.Owner)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	inv, err := source.Inspect(ctx, w.Name)
	if err != nil {
		return inv, errs.New(errs.KindOf(err), "look at %s on %s: %w", w.Name, w.Owner, err)
	}
	if has := inv.Spec; !slices.Equal(has.Named(), w.Spec.Named()) || has.Address != w.Spec.Address {
		return inv, errs.New(errs.Conflict, "host %s has other volumes or another address for %s than the record: an update was interrupted", w.Owner, w.Name).
			WithNext("repeat that update")
	}
	if has := inv.Spec; has.Revision > w.Spec.Revision && !has.Same(w.Spec) { // the target would get the older one
		return inv, errs.New(errs.Conflict, "host %s has a later spec of %s than the record: an update was interrupted", w.Owner, w.Name).
			WithNext("repeat that update")
	}
	if h, err := mv.node.Host(w.Owner); err == nil && h.Cordoned {
		inv.Findings = fromCordoned(inv.Findings)
	}
	return withSpec(inv, w.Spec)
}

// withSpec returns a source's inventory with the spec that the caller has.
func withSpec(inv workerapi.Inventory, spec workload.Spec) (workerapi.Inventory, error) {
	inv.Spec = spec.WithFound(inv.FoundDirs()) // the source must not decide what the target mounts
	return inv, inv.Spec.CheckFound()
}

// CheckTarget has a target check an inventory, and returns the findings of both hosts.
func (mv *Moves) CheckTarget(ctx context.Context, w record.Workload, to string, inv workerapi.Inventory) (Examination, error) {
	exam := Examination{target: to, Inventory: inv, Findings: inv.Findings}
	target, err := mv.fleet.Awake(to)
	if err != nil {
		return exam, err
	}
	source, err := mv.fleet.Facts(ctx, w.Owner)
	if err != nil {
		return exam, err
	}
	here, err := mv.fleet.Facts(ctx, to)
	if err != nil {
		return exam, err
	}
	exam.sourceBoot, exam.targetBoot = source.Boot, here.Boot
	targetFindings, err := target.Judge(ctx, inv)
	if err != nil {
		return exam, errs.New(errs.KindOf(err), "ask host %s whether it can take %s: %w", to, w.Name, err)
	}
	if slices.ContainsFunc(targetFindings, func(f workerapi.Finding) bool { return f.Check == "address" && f.Verdict == workerapi.NoGo }) && w.Owner != to {
		if _, err := mv.Inspect(ctx, w); errs.KindOf(err) == errs.Conflict { // a tree that has ended meanwhile answers for no address
			return exam, err
		}
	}
	exam.Findings = slices.Concat(inv.Findings, targetFindings)
	exam.targetChecked = true
	if w.Spec.ResetConnections {
		exam.acceptResets()
	}
	return exam, nil
}

// refusal returns the error for the findings, or nil if none is NO-GO. It returns errs.Timeout if the only objection is
// that the doctor has not finished.
func (e Examination) refusal(workload string) error {
	no, next := e.Objections()
	switch {
	case no == "":
		return nil
	case e.Unfinished():
		return errs.New(errs.Timeout, "%s cannot move to %s yet: %s", workload, e.target, no).WithNext("%s", next)
	}
	isNoGo := func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }
	ifCold := workerapi.Inventory{Findings: e.Findings}.ForCold()
	if len(e.otherMembers) > 0 && len(e.Restarts()) == 0 && !slices.ContainsFunc(ifCold.Findings, isNoGo) {
		next = strings.TrimPrefix(next+"; or add --fallback cold, which restarts only the members that cannot move live", "; or ")
	}
	err := errs.New(errs.Refused, "%s cannot move to %s: %s", workload, e.target, no).WithNext("%s", next)
	for _, f := range e.Findings {
		if f.Verdict == workerapi.NoGo {
			err = err.WithCause(f.Code, f.Detail)
		}
	}
	if e.unmovable() || slices.ContainsFunc(e.otherMembers, func(m examinedMember) bool { return m.exam.unmovable() }) {
		return UnmovableError{err}
	}
	return err
}

// unmovable reports whether the source itself objects.
func (e Examination) unmovable() bool {
	return slices.ContainsFunc(e.Inventory.Findings, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo && f.Grade != workerapi.Unfinished })
}

// Objections returns what the doctor's NO-GOs say, "" if there is none, and how to fix the first.
func (e Examination) Objections() (all, fix string) {
	var no []string
	for _, f := range e.Findings {
		if f.Verdict != workerapi.NoGo {
			continue
		}
		no = append(no, fmt.Sprintf("%s on %s: %s", f.Check, f.Host, f.Detail))
		if fix == "" {
			fix = f.Mend
		}
	}
	return strings.Join(no, "; "), fix
}

// Unfinished reports whether the only objection to the move is that the doctor has not finished its checks.
func (e Examination) Unfinished() bool {
	found := false
	for _, f := range e.Findings {
		if f.Verdict == workerapi.NoGo && f.Grade != workerapi.Unfinished {
			return false
		}
		found = found || f.Grade == workerapi.Unfinished
	}
	return found
}

// notable returns the findings worth keeping: all but plain GO.
func (e Examination) notable() (out []workerapi.Finding) {
	for _, f := range e.Findings {
		if isNotable(f) {
			out = append(out, f)
		}
	}
	return out
}

// Doctor runs Migrate's checks without starting a migration.
func (mv *Moves) Doctor(ctx context.Context, name, to string) (api.DoctorReport, error) {
	return mv.doctor(ctx, api.MigrateRequest{Workload: name, To: to})
}

func (mv *Moves) doctor(ctx context.Context, req api.MigrateRequest) (api.DoctorReport, error) {
	w, err := mv.movableWithProject(ctx, req)
	if err != nil {
		return api.DoctorReport{}, err
	}
	exam, err := mv.Examine(ctx, w, req)
	return report(w, exam, err)
}

// DoctorUnadopted is Doctor for a running tree that is not a workload, or for a move with options.
func (mv *Moves) DoctorUnadopted(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	options := workerapi.MoveOptions{Mode: req.Mode, ResetConnections: req.Spec.ResetConnections}
	if err := options.Check(); err != nil {
		return api.DoctorReport{}, err
	}
	if req.Workload != "" {
		return mv.doctor(ctx, api.MigrateRequest{Workload: req.Workload, To: req.Target, Options: options, Set: req.Set})
	}
	w := record.Workload{Name: req.Spec.Name, Spec: req.Spec, Owner: req.Host, Life: record.Started}
	if err := req.Spec.Validate(); err != nil {
		return api.DoctorReport{}, err
	}
	if req.Target == req.Host {
		return api.DoctorReport{}, errs.New(errs.Invalid, "it runs on %s already", req.Host).WithNext("name another host with --to")
	}
	source, err := mv.fleet.Awake(req.Host)
	if err != nil {
		return api.DoctorReport{}, err
	}
	inv, err := source.Examine(ctx, req.Spec)
	if err == nil {
		inv, err = withSpec(inv, req.Spec)
	}
	if err != nil {
		return api.DoctorReport{}, errs.New(errs.KindOf(err), "look at %s on %s: %w", req.Spec.Find.Text(), req.Host, err)
	}
	exam, err := mv.checkModes(ctx, newSet(member{Workload: w, inv: inv, asked: true, mode: req.Mode}), cmp.Or(req.Target, Anywhere))
	return report(w, exam, err)
}

// report converts an examination to the API's type. err is the examination's error, and is returned only if the target
// has not added its findings.
func report(w record.Workload, exam Examination, err error) (api.DoctorReport, error) {
	if err != nil && !exam.targetChecked {
		return api.DoctorReport{}, err
	}
	out := api.DoctorReport{Workload: w.Name, Source: w.Owner, Target: exam.target, Verdict: workerapi.Go, Findings: exam.Findings}
	restarts := exam.Restarts()
	out.Cold = len(restarts) > len(exam.otherMembers)
	if !out.Cold {
		out.Restarts = restarts
	}
	out.Volumes = map[string][]string{w.Name: exam.volumes(w)}
	for _, m := range exam.otherMembers {
		out.Volumes[m.Name] = m.exam.volumes(m.Workload)
	}
	for _, f := range exam.Findings {
		if f.Verdict == workerapi.NoGo || out.Verdict == workerapi.Go {
			out.Verdict = f.Verdict
		}
	}
	return out, nil
}

// chooseTarget returns the best host for a workload that is to move.
func (mv *Moves) chooseTarget(w record.Workload, refused map[string]string) (string, error) {
	host, not := mv.SuggestHost(mv.status.WorkloadNow(w, time.Now()), refused)
	if host == "" {
		return "", errs.New(errs.Refused, "%s can move nowhere: %s", w.Name, not).
			WithNext("fix one of them, or let another host join; drover doctor %s --to HOST says all that the doctor finds there", w.Name)
	}
	return host, nil
}

// UnmovableError is a refusal by the source's doctor: every other target would get the same.
type UnmovableError struct{ error }

func (e UnmovableError) Unwrap() error { return e.error }

// volumes returns the paths of the examined workload's named and detected volumes.
func (e Examination) volumes(w record.Workload) []string {
	all := []string{}
	for _, v := range w.Spec.Named() {
		all = append(all, v.Host)
	}
	for _, v := range e.Inventory.Found {
		all = append(all, v.Dir)
	}
	return all
}
