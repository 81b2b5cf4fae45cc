package attached

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/jobs"
	"drover/worker/records"
)

// arrival is a bundle that is installed, while it is open whether the workload stays.
type arrival struct {
	Began     time.Time       `json:"began"`
	Migration migration.ID    `json:"migration,omitempty"` // "" for a restore
	Epoch     migration.Epoch `json:"epoch"`
	Confirmed bool            `json:"confirmed,omitempty"`
	Jobs      []jobs.Job      `json:"jobs,omitempty"`
	// Changes are stored before they are made, with the content of what they replace.
	Changes []startfiles.Change `json:"changes,omitempty"`
	// Declined are the roots that differ and are not installed, and the missing needs.
	Declined startfiles.Set `json:"declined,omitzero"`
	// Accounts is set if the bundle has any.
	Accounts *accountsArrival `json:"accounts,omitempty"`
}

// notInstalled is the obstacle to the drop-ins of a unit that this host lacks, and does not get.
const notInstalled = "the service is not installed here"

// plan returns where this host differs from a bundle of the workload with that spec, with what keeps it from taking each
// root.
func (c *Controller) plan(ctx context.Context, spec workload.Spec, b Bundle, isRestore bool) ([]startfiles.Difference, error) {
	h := c.files(spec.Volumes...)
	all := h.Compare(b.Files.Roots)
	if isRestore && slices.ContainsFunc(c.here.Store.Members(b.Project), func(r records.Record) bool { return r.State == workload.Running }) {
		all = slices.DeleteFunc(all, func(d startfiles.Difference) bool { // the running members have the project's present files
			return d.Root.Retires || d.Changes[0].From.Exists() || len(b.Jobs) == 0
		})
	}
	if len(all) == 0 {
		return nil, nil
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return nil, err
	}
	defer units.Close()
	unit, err := units.Describe(ctx, b.Unit)
	if err != nil {
		return nil, err
	}
	others := sync.OnceValues(func() ([]service, error) { return c.others(ctx, units, spec.Name, b.Unit) })
	for i, d := range all {
		switch {
		case d.Obstacle != "":
		case !spec.FindVolumes:
			all[i].Obstacle = "the service has --no-find-volumes"
		case startfiles.IsUnitFile(d.Root.Path) && (!supervisor.Booted() || b.Unit != "" && unit.File == "" && !b.HasUnit && !isRestore):
			all[i].Obstacle = notInstalled
		case isRestore && slices.ContainsFunc(d.Changes, func(ch startfiles.Change) bool { return ch.From.Modified.After(b.Read) && h.UndoesEdit(ch) }):
			all[i].Obstacle = "it was changed here after the service was saved"
		default:
			users, err := others()
			if err != nil {
				return nil, err
			}
			if j := slices.IndexFunc(users, func(o service) bool { return o.uses(d) && (b.Project == "" || o.project != b.Project) }); j >= 0 {
				all[i].Obstacle = users[j].Name + " uses it here"
			}
		}
	}
	return all, nil
}

// uses reports whether a difference is in one of the service's start files or directories.
func (s service) uses(d startfiles.Difference) bool {
	paths := slices.Concat(s.Files, s.Dirs, s.projectFiles())
	return slices.ContainsFunc(d.Changes, func(ch startfiles.Change) bool { return startfiles.Within(paths, ch.To.Path) })
}

// installLocked gives this host a bundle's start files, for the workload that r is about to bring. It may be repeated
// with a later bundle.
func (c *Controller) installLocked(ctx context.Context, s *state, r records.Record, b Bundle) error {
	all, err := c.plan(ctx, r.Spec, b, r.Migration == "")
	if err != nil {
		return err
	}
	h, a := c.files(), cmp.Or(s.Arrival, &arrival{Began: time.Now().UTC(), Migration: r.Migration, Epoch: r.Epoch})
	a.Jobs, a.Declined = b.Jobs, startfiles.Set{Needs: h.Missing(b.Files.Needs)}
	if attach, _ := r.Spec.JobNames(); !r.Spec.FindVolumes { // the source decides nothing then
		a.Jobs = slices.DeleteFunc(a.Jobs, func(j jobs.Job) bool { return !slices.ContainsFunc(attach, j.IsNamed) })
		b.Files.Dirs = nil
	}
	var changes []startfiles.Change
	for _, dir := range b.Files.Dirs {
		if h.CanCreate(dir.Path) {
			changes = append(changes, startfiles.Change{From: startfiles.File{Path: dir.Path}, To: dir})
		} else if b.Project != "" && c.wasMadeForVolume(dir.Path) {
			if err := h.SetOwnerAndMode(dir); err != nil {
				return err
			}
		}
	}
	for _, d := range all {
		if d.Root.Stays = d.Obstacle; d.Obstacle != "" {
			a.Declined.Roots = append(a.Declined.Roots, d.Root)
		} else {
			changes = append(changes, d.Changes...)
		}
	}
	for _, ch := range changes {
		ch.To.Content = nil
		a.Changes = append(a.Changes, ch)
	}
	if err := c.expectAccounts(ctx, s.name, a, b); err != nil {
		return err
	}
	if len(a.Changes)+len(a.Jobs)+len(a.Declined.Roots)+len(a.Declined.Needs)+len(s.Jobs) == 0 && !s.hasDifferences() && a.Accounts == nil {
		return nil
	}
	s.Arrival = a
	if err := c.saveLocked(s); err != nil {
		return err
	}
	if err := c.tryAccounts(ctx, s.name, a, b); err != nil { // first, because files find their owners by name
		return err
	}
	for _, ch := range changes {
		if err := h.Write(ch.To); err != nil {
			return errs.New(errs.Failed, "install a start file: %w", err).
				WithNext("let the worker write there; or, for each host to keep its own, %s", keepOwn(r.Spec, filepath.Dir(ch.To.Path)))
		}
	}
	return reloadAfter(ctx, changes)
}

// reloadAfter makes systemd read its units again if one of them has changed.
func reloadAfter(ctx context.Context, changes []startfiles.Change) error {
	if !slices.ContainsFunc(changes, func(ch startfiles.Change) bool {
		return startfiles.IsUnitFile(ch.To.Path) || slices.Contains([]string{".service", ".timer"}, filepath.Ext(ch.To.Path))
	}) {
		return nil
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	return units.Reload(ctx)
}

// Restore installs the bundle of a checkpoint, from which r's workload is about to be restored. The caller calls done when
// the record says how that has ended. A restore goes on without what cannot be installed; notes say so.
func (c *Controller) Restore(ctx context.Context, r records.Record, saved []byte) (notes []string, done func()) {
	if len(saved) == 0 {
		return nil, func() {}
	}
	err := c.change(r.Spec.Name, func(s *state) error {
		b, err := parseBundle(saved)
		if err = cmp.Or(err, c.concludeLocked(ctx, s, c.here.Store.Get(s.name))); err != nil {
			return err
		}
		s.isRestoring = true
		if err = c.installLocked(ctx, s, r, b); err != nil {
			s.Arrival = cmp.Or(s.Arrival, &arrival{Began: time.Now().UTC(), Epoch: r.Epoch, Jobs: b.Jobs})
			s.Arrival.Declined.Roots = b.Files.Roots
		} else if s.Arrival != nil {
			notes = s.Arrival.notes()
		}
		return err
	})
	if err != nil {
		notes = append(notes, "a restart would read this host's own files: "+err.Error())
	}
	return notes, func() {
		c.changeAndReconcile(context.WithoutCancel(ctx), r.Spec.Name, func(s *state) { s.isRestoring = false })
	}
}

func (a *arrival) notes() (notes []string) {
	if paths := (startfiles.Difference{Changes: a.Changes}).Paths(); len(paths) > 0 {
		notes = append(notes, "these start files are now the saved ones: "+some(paths))
	}
	for _, root := range a.Declined.Roots {
		notes = append(notes, "a restart would read this host's "+root.Path+", which differs: "+root.Stays)
	}
	if len(a.Jobs) > 0 {
		notes = append(notes, "its jobs run here now: "+some(jobs.Names(a.Jobs)))
	}
	if a.Accounts != nil {
		notes = append(notes, a.Accounts.notes...)
	}
	return notes
}

// Confirm says that the workload which a migration has brought stays here.
func (c *Controller) Confirm(ctx context.Context, name string, id migration.ID) {
	c.changeAndReconcile(ctx, name, func(s *state) {
		if s.Arrival != nil && s.Arrival.Migration == id {
			s.Arrival.Confirmed = true
		}
	})
}

// Update acts at once on a change of a workload's record.
func (c *Controller) Update(ctx context.Context, name string) {
	c.changeAndReconcile(ctx, name, func(*state) {})
}

// concludeLocked completes or undoes s's arrival, if the record r says by now whether the workload has stayed.
func (c *Controller) concludeLocked(ctx context.Context, s *state, r records.Record) error {
	switch a := s.Arrival; {
	case a == nil || s.isRestoring || r.State == workload.Starting:
		return nil
	case a.Confirmed:
		return c.completeLocked(ctx, s)
	case a.Migration != "" && r.Migration == a.Migration:
		return nil
	case r.Listed() && r.Epoch >= a.Epoch && r.Stopping != records.Relinquished:
		return c.completeLocked(ctx, s)
	}
	return c.undoLocked(ctx, s)
}

// completeLocked makes an arrival final.
func (c *Controller) completeLocked(ctx context.Context, s *state) error {
	a, replaced := s.Arrival, slices.Clone(s.Arrival.Changes)
	for _, j := range a.Jobs {
		own, err := j.ReplacedScript(s.Jobs)
		if err != nil {
			return err
		}
		replaced = append(replaced, startfiles.Change{From: own})
	}
	if err := cmp.Or(c.concludeAccounts(ctx, s, true), c.setAside(s, replaced), c.noteDifferencesLocked(s, a.Declined)); err != nil {
		return err
	}
	for _, j := range s.Jobs { // from the workload's last stay here
		if !slices.ContainsFunc(a.Jobs, j.Is) {
			if err := jobs.Retire(ctx, j); err != nil {
				return err
			}
		}
	}
	for _, other := range c.all {
		isGone := c.here.Store.Get(other.name).State == records.Gone // it may be the same service under an earlier name
		other.Jobs = slices.DeleteFunc(other.Jobs, func(j jobs.Job) bool { return (isGone || j.Project != "") && slices.ContainsFunc(a.Jobs, j.Is) })
	}
	for i := range a.Jobs {
		a.Jobs[i].Off, a.Jobs[i].Unwritten = true, true
	}
	s.Jobs, s.Gated, s.HandedBack, s.Sent, s.Arrival = a.Jobs, len(a.Jobs) > 0, false, startfiles.Set{}, nil
	s.Protected = s.Protected || c.here.Store.Get(s.name).Service.Pinned
	return c.saveLocked(s)
}

// undoLocked puts back what an arrival has replaced. If a file has been changed since, or another workload has come that
// uses it, the file stays, and this host's earlier one is set aside.
func (c *Controller) undoLocked(ctx context.Context, s *state) error {
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	h, changes := c.files(), s.Arrival.Changes
	var inUse []string
	for _, r := range c.here.Store.Others(s.name) {
		if len(changes) > 0 && (r.State == records.Reserved || r.Started.After(s.Arrival.Began)) {
			other, failed := c.describe(ctx, units, r)
			inUse, err = slices.Concat(inUse, other.Files, other.projectFiles()), errors.Join(err, failed)
		}
	}
	var kept []startfiles.Change
	for _, ch := range slices.Backward(changes) {
		if h.IsAt(ch.To) && !startfiles.Within(inUse, ch.To.Path) {
			err = errors.Join(err, h.Write(ch.From))
		} else if !h.IsAt(ch.From) {
			kept = slices.Insert(kept, 0, ch)
		}
	}
	if err = cmp.Or(err, c.concludeAccounts(ctx, s, false), c.setAside(s, kept), reloadAfter(ctx, changes)); err != nil {
		return err
	}
	s.Arrival = nil
	return c.saveLocked(s)
}

// setAside keeps the files that changes have replaced, except those that the workload itself has left here.
func (c *Controller) setAside(s *state, changes []startfiles.Change) error {
	var own []startfiles.File
	seen := map[string]bool{}
	for _, ch := range changes {
		if !seen[ch.From.Path] && ch.From.Exists() && !ch.From.Mode.IsDir() && !s.Sent.Has(ch.From) {
			own = append(own, ch.From)
		}
		seen[ch.From.Path] = true
	}
	if len(own) == 0 {
		return nil
	}
	dir := filepath.Join(c.here.Store.Dir(), "set-aside", s.name+"-"+s.Arrival.Began.Format("20060102-150405.000"))
	common := own[0].Path
	for _, f := range own {
		for !startfiles.Within([]string{common}, f.Path) {
			common = filepath.Dir(common)
		}
	}
	return errs.Wrap(cmp.Or(startfiles.Save(dir, own), c.here.Asides.Add(s.name, common, dir)), "set this host's own files aside")
}
