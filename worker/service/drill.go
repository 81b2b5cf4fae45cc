package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/barrier"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/drill"
	"drover/worker/driver/supervisor"
	"drover/worker/files/local"
	"drover/worker/files/volumes"
	"drover/worker/network/address"
	"drover/worker/points"
	"drover/worker/resources"
	"drover/worker/snapshot"
	"drover/worker/tree/cgroup"
)

// A drill is a trial recovery: it shows that a restore point works, while the real workload runs on.
// A trial is a drill that ends before the copy runs.
// It runs in a separate Host, with its own directories for records, keepers and volumes, so it is never mistaken
// for a real workload. If the worker dies, the next one removes the drill's remains.

func (h *Host) drillState(id string) string { return filepath.Join(h.cfg.StateDir, "drills", id) }
func (h *Host) drillRun(id string) string   { return filepath.Join(h.cfg.RunDir, "drills", id) }

func newDrillID() string {
	var random [4]byte
	rand.Read(random[:]) // never fails
	return "drill-" + hex.EncodeToString(random[:])
}

// Drill restores a workload from a restore point in isolation, probes it, and removes it again.
func (h *Host) Drill(ctx context.Context, name string, req workerapi.DrillRequest) (report workerapi.DrillReport, err error) {
	for _, p := range req.Probes {
		if err := p.Check(); err != nil {
			return report, err
		}
	}
	report = workerapi.DrillReport{Workload: name, Began: time.Now().UTC()}
	id := newDrillID()
	own, err := h.openDrill(ctx, id)
	if err != nil {
		return report, errs.New(errs.KindOf(err), "begin a drill of service %s: %w", name, err)
	}
	defer func() {
		if left := h.endDrill(context.WithoutCancel(ctx), own, id); left != nil {
			err = errors.Join(err, errs.New(errs.KindOf(left), "remove what a drill of service %s has made: %w", name, left).
				WithNext("restart the worker of this host: it tries again"))
		}
	}()
	own.here.DrillLog = h.here.FailedLog(name)
	own.isTrial = req.Trial
	var saved *manager.Saved
	var was, isolated workload.Spec
	set := barrier.RestoreMemberOf(ctx)
	own.forDrill = func(ctx context.Context, stored local.Stored) (err error) {
		own.here.DrillLocal, err = h.local.ForDrill(ctx, was, set.Names(), stored, filepath.Join(h.drillState(id), "local"))
		return err
	}
	st, failed := own.restoreAs(ctx, id, req.Dir, migration.Running, 1, req.Key, func(m *snapshot.Manifest) error {
		if err := m.IsOf(name, "checkpoint "+req.Dir); err != nil {
			return err
		}
		report.Point = cmp.Or(m.Instant, m.Made)
		report.Age = report.Began.Sub(report.Point)
		report.FilesOnly = m.Contents.FilesOnly != ""
		if report.FilesOnly { // a copy could not be kept apart from this host
			return errs.New(errs.Refused, "its point is intact, but no copy was started, because the point has only files: %s", m.Contents.FilesOnly)
		}
		if shared := m.Spec.Shared(); len(shared) > 0 && !req.Trial {
			return errs.New(errs.Refused, "volume %s of service %s is shared: a drill would write to the files that the service uses", shared[0], name)
		}
		if err := checkRecovery(m); err != nil {
			return err
		}
		own.here.DrillLinks = volumes.LackingLinks(m.Links, m.Spec)
		m.Unmounted, own.here.DrillFiles = m.Spec.Found(), attached.StartFiles(m.Attached)
		own.here.DrillAccounts = attached.SavedAccounts(m.Attached)
		ownNetwork := m.Spec.HasOwnNetwork()
		held := slices.Clone(req.Held)
		saved = m.Setup.Container
		if saved != nil && supervisor.ContainerAddress(*saved) != "" {
			if published, err := netip.ParsePrefix(m.Spec.Address); err == nil {
				held = append(held, published.Addr())
			}
			m.Spec.Address = supervisor.ContainerAddress(*saved)
			m.Spec.Gateway = ""
			ownNetwork = true
		}
		was = m.Spec
		err := h.isolateSpec(m, id)
		isolated = m.Spec
		if err != nil || set == nil {
			return err
		}
		return drill.Join(ctx, own.here, &m.Spec, was, ownNetwork, filepath.Join(h.drillState(id), "volumes"), held)
	})
	outdated := set != nil && errors.Is(failed, barrier.ErrOtherInstant) // a newer point has just arrived
	set.End(failed)
	if outdated || own.here.DrillPidTaken.Load() {
		return report, errs.New(errs.Conflict, "%w", failed) // the coordinator asks again
	}
	if req.Trial {
		return trialReport(ctx, report, set.Outcome(failed))
	}
	if failed == nil {
		report.Restored = time.Since(report.Began)
		copied := own.prober(st)
		copied.Address = own.here.Address(isolated)
		if saved != nil {
			copied.Inner = supervisor.ContainerInnerPorts(*saved)
		}
		if len(req.Probes) == 0 {
			report.Probes, failed = copied.AskPorts(ctx, req.Within, report.Began)
		} else {
			report.Probes, failed = copied.Ask(ctx, workerapi.ProbeRequest{Probes: req.Probes, Within: req.Within}, report.Began)
		}
		defer func() { _ = set.Wait(ctx, drill.Probed) }() // another member's failure is in its own report
	}
	if ctx.Err() != nil {
		return report, ctx.Err()
	}
	if failed != nil {
		report.Error = failed.Error()
		report.Next = errs.NextOf(failed)
		return report, nil
	}
	report.Answered = time.Since(report.Began)
	return report, nil
}

// trialReport completes the report of a trial. outcome is how the restore of its set has ended. It returns an error if that
// says nothing of whether the point can be restored.
func trialReport(ctx context.Context, report workerapi.DrillReport, outcome error) (workerapi.DrillReport, error) {
	switch {
	case errors.Is(outcome, snapshot.ErrTried):
		report.Restored = time.Since(report.Began)
	case ctx.Err() != nil:
		return report, ctx.Err()
	case errors.Is(outcome, context.Canceled), errs.KindOf(outcome) == errs.Conflict && !workerapi.IsUnrestorable(outcome),
		errors.Is(outcome, barrier.ErrOtherInstant), workerapi.DamageIn(points.Reported(outcome)) != "": // verification deals with damage
		return report, errs.New(errs.Conflict, "%w", outcome)
	default:
		report.Error = cmp.Or(errs.About(outcome, errs.Unrestorable), outcome.Error())
		report.Next = errs.NextOf(outcome)
	}
	return report, nil
}

// checkRecovery fails if a recovery on this host would be refused for the places of its volumes, which a drill does not use.
func checkRecovery(m *snapshot.Manifest) error {
	for _, dir := range m.Spec.Carried() {
		if err := fstab.Check(dir); err != nil {
			return err
		}
	}
	for _, l := range volumes.LackingLinks(m.Links, m.Spec) {
		if err := volumes.CheckLink(l, m.Spec); err != nil {
			return err
		}
	}
	return resources.CheckAccess(m.Spec, m.Access, func(string) bool { return false })
}

// isolateSpec turns a workload's spec into a drill's, with private volumes and an unconnected network.
func (h *Host) isolateSpec(m *snapshot.Manifest, id string) error {
	m.Isolate(filepath.Join(h.drillState(id), "volumes"))
	m.Spec.Name = id
	return address.Isolate(&m.Spec)
}

// openDrill makes the Host of a drill.
func (h *Host) openDrill(ctx context.Context, id string) (*Host, error) {
	cfg := h.cfg
	cfg.StateDir = h.drillState(id)
	cfg.RunDir = h.drillRun(id)
	cfg.OnExit = nil
	cfg.parent = h.here
	cfg.Log = h.here.Log.With("drill", id)
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return nil, err
	}
	return Open(ctx, cfg)
}

// endDrill removes a drill with all that it has made.
func (h *Host) endDrill(ctx context.Context, own *Host, id string) error {
	set := barrier.RestoreMemberOf(ctx)
	err := set.InTurn(func() error { return own.Remove(ctx, id, true) })
	set.AwaitRemoval() // one of them has the volumes of all
	if errs.KindOf(err) == errs.NotFound {
		err = nil
	}
	own.Close()
	if err != nil { // keep the records, which a retry needs
		return err
	}
	return h.removeDrill(ctx, id)
}

// removeDrill removes the cgroup and the directories of a drill or rehearsal.
func (h *Host) removeDrill(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	group := cgroup.For(h.here.Mount, id)
	if err := cmp.Or(group.Kill(ctx), group.Remove(ctx)); err != nil {
		return err
	}
	err := errors.Join(os.RemoveAll(h.drillRun(id)), os.RemoveAll(h.drillState(id)))
	_ = os.Remove(filepath.Dir(h.drillRun(id))) // unless there are others
	_ = os.Remove(filepath.Dir(h.drillState(id)))
	return err
}

// sweepDrills removes the drills that a dead worker left behind.
func (h *Host) sweepDrills(ctx context.Context) {
	left, _ := os.ReadDir(filepath.Join(h.cfg.StateDir, "drills")) // mostly there is none
	for _, d := range left {
		own, err := h.openDrill(ctx, d.Name())
		if err == nil {
			err = h.endDrill(ctx, own, d.Name())
		}
		if err != nil {
			h.here.Log.Error("cannot remove a drill's leftovers; the next worker retries", "drill", d.Name(), "error", err)
		}
	}
}
