package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// TakeOver adds a workload to the record as its hosts have it. It starts nothing: a frozen tree thaws because its lease
// is answered again, and a workload that has only restore points becomes a lost one.
func (t *Takeover) TakeOver(ctx context.Context, name string, req api.TakeOverRequest) (api.TakenOver, error) {
	if err := check(req); err != nil {
		return api.TakenOver{}, err
	}
	if err := t.node.Fresh(ctx); err != nil {
		return api.TakenOver{}, err
	}
	release, err := t.lifecycle.Starting(name)
	if err != nil {
		return api.TakenOver{}, err
	}
	defer release()
	if w, err := t.node.Workload(name); err == nil {
		return t.learnKeys(ctx, w, req)
	}
	found, err := t.survey(ctx, name, req.Off)
	if err != nil {
		return api.TakenOver{}, err
	}
	surveys := map[string]workerapi.Survey{}
	for host, has := range found {
		surveys[host] = has.Survey
	}
	var change record.WorkloadTakeOver
	t.node.Read(func(s *record.State) {
		change, err = s.Reconstruct(name, surveys, req.Off, node.By(ctx), time.Now().UTC())
	})
	if err != nil {
		return api.TakenOver{}, err
	}
	unvouched := vouched(change.Workload, found, req)
	if unvouched != nil && !req.DryRun {
		return api.TakenOver{}, unvouched
	}
	w := &change.Workload
	if w.PointsKey, change.Reason = req.Keys, req.Reason; w.Spec.Name == "" {
		if w.Spec, err = t.pointSpec(ctx, name, found, req); err != nil {
			return api.TakenOver{}, err
		}
	}
	if err := t.mayRoute(w.Spec); err != nil {
		return api.TakenOver{}, err
	}
	notes := t.protect(w, found, req)
	out := result(*w, req)
	if out.Notes = slices.Concat(notes, ageNotes(*w, found)); unvouched != nil {
		out.Notes = append(out.Notes, errs.NextOf(unvouched))
	}
	for _, has := range found {
		for _, kept := range has.Points {
			out.Points = max(out.Points, kept.Count)
		}
	}
	if req.DryRun {
		return out, nil
	}
	return out, t.record(ctx, change, found)
}

// mayRoute refuses a workload of a cluster network whose address this cluster could not route to it.
func (t *Takeover) mayRoute(spec workload.Spec) (err error) {
	addr, ok := spec.Routed()
	if !ok {
		return nil
	}
	t.node.Read(func(s *record.State) {
		if _, missing := s.Network(spec.Network); missing == nil {
			err = s.MayRoute(spec)
		} else {
			err = errs.New(errs.Refused, "%s has the address %s in network %s, which this cluster lacks", spec.Name, addr, spec.Network).
				WithNext("add it with the range and the options that it had; drover network add --help says how")
		}
	})
	return err
}

// ageNotes returns a note on the age of a lost workload's newest restore point.
func ageNotes(w record.Workload, found map[string]workerapi.Remains) []string {
	hosts := byNewestPoint(found)
	if w.Life != record.Lost || len(hosts) == 0 {
		return nil
	}
	note := fmt.Sprintf("its newest restore point on a host is from %s", found[hosts[0]].Points[0].Newest.UTC().Format(time.RFC3339))
	if w.Protection != nil && w.Protection.Offsite != nil {
		note += fmt.Sprintf("; there may be a newer one off-site: drover list points %s --from %s", w.Name, workload.ShellWord(w.Protection.Offsite.Target))
	}
	return []string{note}
}

func check(req api.TakeOverRequest) error {
	switch {
	case len(req.Reason) > api.MaxReason:
		return errs.New(errs.Invalid, "the reason has more than %d bytes", api.MaxReason)
	case len(req.Off) > 0 && req.Reason == "" && !req.DryRun:
		return errs.New(errs.Invalid, "--off needs --reason, which says how you know")
	case len(req.Keys) > 0:
		return req.Keys.Check()
	}
	return nil
}

func result(w record.Workload, req api.TakeOverRequest) api.TakenOver {
	state := map[record.Life]workload.State{record.Exited: workload.Exited, record.Lost: workload.Lost}[w.Life]
	return api.TakenOver{Workload: w.Name, Host: w.Owner, State: cmp.Or(state, workload.Running), Protected: w.Protection != nil, DryRun: req.DryRun}
}

// learnKeys gives a known workload the keys that it lacks.
func (t *Takeover) learnKeys(ctx context.Context, w record.Workload, req api.TakeOverRequest) (api.TakenOver, error) {
	out := result(w, req)
	out.Already = true
	if err := t.fleet.Behind(w); err != nil || w.PointsKey.With(req.Keys).Count() == w.PointsKey.Count() {
		return out, err
	}
	if out.Notes = []string{"it gets the keys of its earlier restore points"}; req.DryRun {
		return out, nil
	}
	return out, t.node.Record(ctx, record.PointsKeysLearn{Name: w.Name, Keys: req.Keys})
}

// survey returns what each host has of a workload. Every host must have reported or be off. Only those that have
// reported something, and their partners in a migration, are asked.
func (t *Takeover) survey(ctx context.Context, name string, off []string) (map[string]workerapi.Remains, error) {
	t.awaitHosts(ctx)
	found := map[string]workerapi.Remains{}
	var unheard []string
	for _, h := range t.node.Hosts() {
		heard := !t.fleet.Report(h.Name).At.IsZero() && !t.fleet.Silent(h.Name, time.Now())
		switch named := slices.Contains(off, h.Name); {
		case heard && named:
			return nil, errs.New(errs.Refused, "host %s is not off: it answers", h.Name).WithNext("leave out --off %s", h.Name)
		case heard:
			found[h.Name] = workerapi.Remains{}
		case !named:
			unheard = append(unheard, h.Name)
		}
	}
	if len(unheard) > 0 {
		return nil, errs.New(errs.Refused, "these hosts do not answer, and may have %s: %s", name, node.Listed(unheard)).
			WithNext("bring them back, or switch them off and add --off %s --reason TEXT", strings.Join(unheard, ","))
	}
	var next []string
	for _, tr := range t.fleet.Traces(name) {
		next = append(next, tr.Host)
	}
	for asked := map[string]bool{}; len(next) > 0; {
		next = slices.DeleteFunc(next, func(host string) bool {
			_, heard := found[host]
			skip := !heard || asked[host]
			asked[host] = true
			return skip
		})
		answers, err := t.askAll(ctx, name, next)
		if err != nil {
			return nil, err
		}
		maps.Copy(found, answers)
		next = nil
		for _, has := range answers {
			for _, p := range has.Parts {
				next = append(next, p.Source, p.Target)
			}
		}
	}
	return found, nil
}

// vouched requires an admin's assurance that the workload runs nowhere else, unless its tree is running. In any other
// state it may have been recovered on a machine that has not joined.
func vouched(w record.Workload, found map[string]workerapi.Remains, req api.TakeOverRequest) error {
	has := found[w.Owner]
	if req.Reason != "" || w.Life == record.Started && w.Migration == "" && !has.Frozen {
		return nil
	}
	is := "does not run on any host"
	if has.Frozen {
		is = "is frozen on " + w.Owner
	}
	return errs.New(errs.Refused, "%s %s, and the old cluster may have recovered it on a machine that has not joined", w.Name, is).
		WithNext("see that all old hosts have joined or are off, and say so with --reason TEXT")
}

// pointSpec returns the spec in the newest restore point that the request's keys can decrypt.
func (t *Takeover) pointSpec(ctx context.Context, name string, found map[string]workerapi.Remains, req api.TakeOverRequest) (workload.Spec, error) {
	var first error
	for _, host := range byNewestPoint(found) {
		var spec workload.Spec
		worker, err := t.fleet.Awake(host)
		if err == nil {
			spec, err = worker.PointSpec(ctx, name, req.Keys)
		}
		if err == nil && spec.Name != name {
			err = errs.New(errs.Refused, "it is one of %q", spec.Name)
		}
		if err == nil {
			return spec, nil
		}
		first = cmp.Or(first, errs.Wrap(err, "read a restore point of %s on %s", name, host))
	}
	switch {
	case first == nil:
		return workload.Spec{}, errs.New(errs.NotFound, "no host has a copy or a restore point of %s", name).WithNext("drover unknown")
	case len(req.Keys) == 0 && errs.KindOf(first) == errs.Refused:
		return workload.Spec{}, errs.New(errs.Refused, "only restore points are left of %s, and their key is missing", name).
			WithNext("add --recovery-key FILE; points that were taken without a recovery key need their cluster's record")
	}
	return workload.Spec{}, first
}

// protect gives w its previous protection, as far as it applies in this cluster, and returns notes on the rest.
func (t *Takeover) protect(w *record.Workload, found map[string]workerapi.Remains, req api.TakeOverRequest) (notes []string) {
	hasPoints := len(byNewestPoint(found)) > 0
	if hasPoints && len(req.Keys) == 0 {
		notes = append(notes, fmt.Sprintf("its restore points stay locked until drover take-over %s --recovery-key FILE", w.Name))
	}
	if req.Protection == nil {
		if hasPoints || found[w.Owner].Frozen {
			notes = append(notes, "it is not protected: drover protect "+w.Name)
		}
		return notes
	}
	p := *req.Protection
	if len(p.With) > 0 {
		notes = append(notes, fmt.Sprintf("it was in a set: drover protect %s --with %s", w.Name, strings.Join(p.With, ",")))
	}
	p.With, p.Since = nil, w.Created
	if err := p.Check(); err != nil {
		return append(notes, fmt.Sprintf("it is not protected (%s): drover protect %s", err, w.Name))
	}
	if missing := slices.DeleteFunc(slices.Clone(p.To), func(host string) bool { _, ok := found[host]; return ok }); len(missing) > 0 {
		notes = append(notes, fmt.Sprintf("its points were to go to %s; name other hosts with drover protect %s --to HOST", node.Listed(missing), w.Name))
	}
	w.Protection = &p
	return notes
}

// record proposes the takeover. A living tree's address must not be another workload's.
func (t *Takeover) record(ctx context.Context, change record.WorkloadTakeOver, found map[string]workerapi.Remains) error {
	w := change.Workload
	if !w.Ended() {
		free, err := t.lifecycle.ClaimAddress(w.Spec)
		if err != nil {
			return err
		}
		defer free()
	}
	if err := t.node.Record(ctx, change); err != nil {
		return err
	}
	for host, has := range found {
		if len(has.Workloads) > 0 {
			t.fleet.AskAgain(host)
			t.fleet.Note(host, has.Workloads[0])
		}
	}
	t.node.Log.Warn("a workload is taken over", "workload", w.Name, "host", w.Owner, "life", w.Life, "by", node.By(ctx), "reason", change.Reason)
	return nil
}
