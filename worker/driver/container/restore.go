package container

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path/filepath"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/records"
	"drover/worker/resources"
)

// Setup implements driver.Storer.
func (storer) Setup(ctx context.Context, h *resources.Host, r records.Record) (driver.Setup, error) {
	c, dir := *r.Place.Container, shimDir(h, r.Spec.Name)
	report, err := supervisor.ExamineContainer(ctx, c.ID, r.Spec.WithFound(nil))
	if err := cmp.Or(err, manager.ColdRefusal(report.Remarks), makeShim(h, r)); err != nil {
		return driver.Setup{}, err
	}
	saved := &manager.Saved{Needs: report.Needs}
	if saved.Records, err = managerOf(r.Spec).Restorer.Save(ctx, c, dir); err == nil {
		err = hasVolumesOf(r.Spec, saved.Records.Rest)
	}
	if err != nil {
		return driver.Setup{}, err
	}
	if saved.Records.Unit, err = r.Service.UnitFiles(ctx); err == nil {
		saved.Mounts, err = c.SavedMounts(saved.Records)
	}
	return driver.Setup{Container: saved}, err
}

// SaveImage implements driver.Storer.
func (storer) SaveImage(ctx context.Context, r records.Record, setup driver.Setup, to io.Writer) error {
	if ids := setup.Images(); len(ids) > 1 {
		return managerOf(r.Spec).Projects.SaveImages(ctx, ids, to)
	}
	return managerOf(r.Spec).Images.SaveImage(ctx, r.Place.Container.Image, to)
}

// Install implements driver.Storer. It refuses what the doctor would, and loads the image, which then stays.
func (storer) Install(ctx context.Context, h *resources.Host, r *records.Record, _ *resources.Undo, from driver.Stored) error {
	if from.Container == nil {
		return errs.New(errs.Invalid, "it does not have the container's records")
	}
	var found []manager.Finding
	refusal := func(needs workerapi.Container) (err error) {
		found, err = target{}.Check(ctx, workerapi.Inventory{Host: "its former host", Spec: r.Spec, Container: withReplaced(h, *r, needs)})
		return cmp.Or(err, manager.Refusal(found))
	}
	afresh := from.Container.Needs // without what only the processes depend on
	afresh.Setup, afresh.Masks, afresh.AppArmor = nil, nil, ""
	if from.FilesOnly {
		if err := refusal(afresh); err != nil {
			return err
		}
	} else if err := refusal(from.Container.Needs); err != nil {
		return cmp.Or(refusal(afresh), workerapi.Unrestorable(err))
	}
	for _, finding := range found {
		if finding.Mend != "" {
			r.Notes = append(r.Notes, finding.Detail+"  → "+finding.Mend)
		}
	}
	return from.LoadImage(ctx, managerOf(r.Spec).Images)
}

// withReplaced returns a copy of needs that lists the containers of this host which a restore replaces: one with the
// stored container's id, and the last one that the workload had here.
func withReplaced(h *resources.Host, r records.Record, needs workerapi.Container) *workerapi.Container {
	needs.Replaces = []string{needs.ID}
	was := h.Store.Get(r.Spec.Name)
	if was.Restoring != nil {
		was = was.Restoring.Before
	}
	if c := was.Place.Container; c != nil && c.ID != needs.ID {
		needs.Replaces = append(needs.Replaces, c.ID)
	}
	return &needs
}

// ExpectService implements driver.Target.
func (target) ExpectService(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error {
	if inv.Container == nil {
		return nil
	}
	inv.Spec, inv.Container = r.Spec, withReplaced(h, *r, *inv.Container)
	return expectContainer(ctx, h, r, inv)
}

// expectContainer plans the container and its service. It changes nothing but r.
func expectContainer(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error {
	c, err := managerOf(r.Spec).Mover.Plan(ctx, inv)
	if err != nil {
		return err
	}
	if c.Store != "" {
		if err := fstab.Check(c.Store); err != nil {
			return err
		}
	}
	shareHostFiles(h, &c, inv.Container)
	shareVolumes(&c, *r, h.Store.Others(r.Spec.Name))
	found, err := supervisor.CheckContainer(ctx, inv.Container)
	if err := cmp.Or(err, manager.Refusal(found)); err != nil {
		return err
	}
	s, group := containerService(r.Spec, inv.Container), filepath.Join(h.Mount, inv.Container.Cgroup)
	if c.IsPlanned() {
		s.Name, group = cmp.Or(c.Replaces, c.ID), plannedCgroup(h, r.Spec.Name)
	}
	blocked, _, err := s.Blocked(ctx)
	r.Place.Container, r.Place.Cgroup, r.Place.Foreign = &c, group, true
	r.Service = records.Service{Service: s, Disarmed: true, Arrives: true, New: blocked.IsZero(), Pinned: inv.Protected}
	return err
}

// Recreate implements Arrival. The manager creates the container from its records, and waits for the tree.
func (s *arrival) Recreate(ctx context.Context, r *records.Record, u *resources.Undo, from driver.Stored) error {
	h, m, c, dir := s.Host, managerOf(r.Spec), *r.Place.Container, shimDir(s.Host, r.Spec.Name)
	if owner := from.Container.Needs.NetworkOf; owner != "" {
		if found, err := m.Runner.Inspect(ctx, owner); manager.IsMissing(err) || err == nil && (found.Name != owner || found.Pid == 0 && !from.FilesOnly) {
			return errs.New(errs.Refused, "it is in the network of container %s, which does not run here", owner).WithNext("bring that one back first")
		}
	}
	if err := errors.Join(c.MakeStaging(), makeShim(h, *r)); err != nil {
		return err
	}
	u.Add(func(context.Context) error { return c.RemoveStaging() })
	if err := from.Fill(ctx, staged(c)); err != nil {
		return err
	}
	if err := s.syncStore(); err != nil {
		return err
	}
	old := withReplaced(h, *r, from.Container.Needs).Replaces
	if c.Replaces != "" {
		old = append(old, c.Replaces)
	}
	for _, id := range old {
		aside, err := m.Restorer.Displace(ctx, id, c.Store, dir)
		if aside != "" {
			r.Notes = append(r.Notes, manager.DisplacedNote+aside)
			r.Displaced = cmp.Or(r.Displaced, aside)
			err = errors.Join(err, h.Asides.Add(r.Spec.Name, c.Store, aside))
		}
		if err != nil {
			return err
		}
	}
	if err := s.makeWay(ctx); err != nil {
		return err
	}
	place := r.Place
	defer func() { place = r.Place }()
	u.Add(func(ctx context.Context) error {
		select {
		case a := <-s.importer.arrived: // no restore has taken it
			a.Close()
		default:
		}
		if r.Pid != 0 { // it has run, so the files of its named volumes are set aside
			place.Container = new(*place.Container)
			place.Container.Made = nil
		}
		return tearDownContainer(ctx, h, r.Spec, place, resources.MoveAway)
	})
	if from.FilesOnly {
		return errors.Join(s.createEnded(ctx, r, from.Container.Records), s.syncStore())
	}
	a, err := s.create(ctx, r, from.Container.Records)
	if err == nil {
		s.importer.arrived = make(chan *manager.Arrival, 1)
		s.importer.arrived <- a
	}
	return err
}

// staged lists where a container's writable layer and log are received.
func staged(c manager.Container) files.List {
	return files.List{layerDir(c.Staged(manager.StagedLayer)), {Number: files.Log, Host: c.Staged(manager.StagedLog)}}
}
