package local

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
)

// Stored are the local files of a checkpoint or restore point.
type Stored struct {
	Outline []byte // empty if it has none
	Links   []workerapi.VolumeLink
	// Open opens their copy.
	Open func() (mirror.Volume, error)
	// Needs is nil except in a trial. There it reports whether the restore needs a path, and the copy has no others.
	Needs func(path string) bool
}

// unpack decides about a checkpoint's offers, and fills the arrival's copy with those that are wanted. Nobody is asked: in a
// conflict the workload gets what it claims, unless another service uses that. The host keeps the rest.
func (c *Controller) unpack(ctx context.Context, spec workload.Spec, members []string, stored Stored, begin func(*Arrival, Outline) error) (*Arrival, error) {
	outline, err := parseOutline(stored.Outline)
	if err != nil {
		return nil, err
	}
	t, err := c.targetFor(ctx, spec, outline.Host, members, linkPaths(stored.Links))
	if err != nil {
		return nil, err
	}
	a := c.newArrival(t, outline)
	a.began = outline.Time
	for _, o := range outline.Offers {
		if stored.Needs != nil && !stored.Needs(string(o.Path)) {
			continue
		}
		v, err := t.judge(o)
		if stored.Needs != nil && v.mode == exact { // it would remove all that the copy lacks
			v.mode = replace
		}
		if v.outcome == conflict || v.mode == match {
			v, err = verdict{outcome: take, mode: add}, nil
			if o.Claim != unclaimed && t.userOf(o) == "" {
				v.mode = replace
			}
		}
		if err != nil && o.Claim != unclaimed {
			return nil, err
		}
		if err == nil {
			a.accept(o, v)
		}
	}
	if err := begin(a, outline); err != nil || len(a.parts) == 0 {
		return a, err
	}
	from, err := stored.Open()
	if err != nil {
		return a, err
	}
	defer from.Dir.Close()
	skip := from.Skip
	from.Skip = func(name string) bool { return name != "." && (skip(name) || !a.paths.Meets(absolute(name))) }
	return a, files.Unpack(ctx, []mirror.Volume{from}, func(mirror.Copy) (mirror.Volume, error) { return files.Dir{Host: a.merge.Copy}.OpenCopy() })
}

// Restore installs the local files of a checkpoint from which r's workload is about to be restored, with the named other
// members of its set. The caller calls done when the record says how that has ended, also after an error.
func (c *Controller) Restore(ctx context.Context, r records.Record, members []string, stored Stored) (notes []string, done func(), _ error) {
	if c == nil || len(stored.Outline) == 0 {
		return nil, func() {}, nil
	}
	done = func() { _ = c.endRestore(context.WithoutCancel(ctx), r.Spec.Name, false) } // Check repeats it, and reports an error
	a, err := c.unpack(ctx, r.Spec, members, stored, func(a *Arrival, o Outline) error {
		names, refusal := a.target.missingNames(o)
		if refusal != nil {
			notes = append(notes, refusal.Error())
		}
		chosen, refusal := a.target.missingChoices(o)
		if refusal = cmp.Or(refusal, c.choose(ctx, chosen)); refusal != nil {
			notes = append(notes, refusal.Error())
		}
		return cmp.Or(a.begin(r, o), c.addNames(names))
	})
	if err == nil {
		err = cmp.Or(a.Install(ctx), c.Sync())
	}
	if err != nil {
		return nil, done, errs.Wrap(err, "restore the local files of service %s", r.Spec.Name)
	}
	if len(a.kept) > 0 {
		notes = append(notes, "this host keeps its own "+some(a.kept)+"; a restore point has the saved ones: `drover points cp "+r.Spec.Name+":/PATH DESTINATION`")
	}
	return notes, done, nil
}

// endRestore concludes an arrival that belongs to no migration. Unless isConfirmed, the workload's record decides.
func (c *Controller) endRestore(ctx context.Context, name string, isConfirmed bool) error {
	c.mu.Lock()
	if p := c.state.Arrivals[name]; p != nil {
		p.isRestoring, p.Confirmed = false, p.Confirmed || isConfirmed
	}
	c.mu.Unlock()
	return c.Conclude(ctx)
}

// ForDrill returns a function that puts a restore point's local files into a scratch view of this host, such as an overlay,
// as a recovery would. dir is a new directory for their copy.
func (c *Controller) ForDrill(ctx context.Context, spec workload.Spec, members []string, stored Stored, dir string) (func(view string), error) {
	if c == nil || len(stored.Outline) == 0 {
		return func(string) {}, nil
	}
	a, err := c.unpack(ctx, spec, members, stored, func(a *Arrival, _ Outline) error {
		a.merge.Copy = dir
		return os.MkdirAll(dir, 0o700)
	})
	if err != nil {
		return nil, errs.Wrap(err, "unpack the local files of service %s", spec.Name)
	}
	return func(view string) {
		a.merge.Root = view
		for _, p := range slices.Sorted(slices.Values(a.fresh)) {
			var plan installPlan
			if err := cmp.Or(a.merge.Plan(ctx, &plan, a.parts[p], nil), a.merge.Apply(ctx, plan.Changes)); err != nil {
				c.here.Log.Warn("a drill's copy lacks local files", "workload", spec.Name, "path", p, "error", err) // its probes decide
			}
		}
	}, nil
}

// some joins the first few names.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		names = append(slices.Clone(names[:most]), "…")
	}
	return strings.Join(names, ", ")
}
