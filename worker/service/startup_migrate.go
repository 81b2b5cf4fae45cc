package service

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"syscall"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// This file converts what the workers of earlier releases have stored. A host may come from any release, so no step
// relies on one in between. migrate runs before anything else reads the records. migrateRunning does what needs a running
// tree or an answer of docker.
//
// The journal and the other files of the state directory need no conversion: they have only gained entries and fields.
//
// These cannot be converted here, and are read where they are used:
//
//   - The defaults of an image, which 0.1.0 and 0.2.0 have not kept (knowImage in worker/driver/run). The image may be brought
//     back only just before the next start.
//   - Volume.Staged, if the files cannot be renamed because the volume is a mount point. They stay there until the tree
//     leaves.
//   - The mount points that 0.1.0 has listed in Place.Made (madePoint in worker/resources). Nothing tells them from the
//     other directories there.
//   - The records of containers, which lack fields. They are also in checkpoints, which are never changed.

// migrateState converts the drop-ins and the records.
func (h *Host) migrateState(ctx context.Context) error {
	if !h.here.Drill {
		h.migrateDropIns(ctx)
	}
	for _, r := range h.here.Store.All() {
		if err := h.migrateRecord(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// migrateDropIns turns the assertions by which earlier releases have failed a start into conditions.
func (h *Host) migrateDropIns(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	if err := supervisor.RewriteDropIns(ctx, withConditions); err != nil { // the guard goes on with those that a record knows
		h.log.Warn("cannot bring the drop-ins of an earlier release up to date", "error", err)
	}
}

var assertion = regexp.MustCompile(`(?m)^AssertPathExists=(.+)$`)

func withConditions(dropIn []byte) []byte {
	return assertion.ReplaceAll(dropIn, []byte("ConditionPathExists=$1"))
}

// migrateRecord converts a record. What follows from the record itself is changed only in memory, and is saved with the
// next change.
func (h *Host) migrateRecord(ctx context.Context, r records.Record) error {
	if r.Restoring != nil {
		h.addEnd(&r.Restoring.Before)
		addOldData(&r.Restoring.Before)
	}
	h.addEnd(&r)
	addOldData(&r)
	h.here.Store.Change(r.Spec.Name, func(is *records.Record) { *is = r })
	if r.Format >= records.Format {
		return nil
	}
	h.addService(ctx, &r)
	if err := migrateVolumes(h.here.Asides, &r); err != nil {
		h.log.Error("a volume that an earlier release has left could not be put in its place", "workload", r.Spec.Name, "error", err)
		h.here.Store.Change(r.Spec.Name, func(is *records.Record) { *is = r }) // the next worker tries again
		return nil
	}
	return h.here.Store.Put(r)
}

// addOldData lists the volumes that a workload has left here before 0.5.0. They were noted only with its service.
func addOldData(r *records.Record) {
	if r.State == records.Gone && len(r.OldData) == 0 {
		r.OldData = r.Service.Data
	}
}

// addEnd gives a cause to an end that was recorded before 0.3.0. If another workload has adopted the service since, the
// record loses the service.
func (h *Host) addEnd(r *records.Record) {
	if !r.HasEnded() || r.End != nil {
		return
	}
	r.End = endOf(*r)
	if slices.ContainsFunc(h.here.Store.Others(r.Spec.Name), func(o records.Record) bool {
		return o.Service.Service == r.Service.Service && o.Started.After(r.Started)
	}) {
		r.LeaveCgroup()
		r.Service = records.Service{}
	}
}

// endOf infers the cause of an end from the rest of its record.
func endOf(r records.Record) *workload.End {
	end := workload.OwnEnd(r.Exited, r.ExitCode, r.Signal)
	switch signal := syscall.Signal(r.Signal); {
	case r.State == workload.Lost:
		end = workload.End{Cause: workload.HostDown, At: r.Started}
	case r.Service.Ends, signal == syscall.SIGTERM, signal == syscall.SIGKILL, r.ExitCode == 128+int(syscall.SIGTERM):
		end = workload.End{Cause: workload.StoppedBy, At: r.Exited}
	}
	return &end
}

// addService finds the service of a tree that 0.1.0 has adopted.
func (h *Host) addService(ctx context.Context, r *records.Record) {
	if !r.Spec.Traits().Restarts || !r.Alive() || r.Boot != h.boot {
		return
	}
	watch, err := supervisor.Of(ctx, r.Pid)
	if err != nil {
		h.log.Warn("cannot determine an adopted tree's service manager", "workload", r.Spec.Name, "error", err)
	}
	r.Service.Service = watch.Service
}

// addCgroup names the cgroup of an interrupted start that is given up. 0.1.0 has recorded it only after the start.
func (h *Host) addCgroup(r *records.Record) {
	if r.Place.Cgroup == "" && files.Exists(string(h.here.KeeperDir(r.Spec.Name))) {
		r.Place.Cgroup = string(cgroup.For(h.here.Mount, r.Spec.Name))
	}
}

// replacedSuffix ends the names of the directories that 0.1.0 has set aside for good.
const replacedSuffix = ".drover-replaced"

// migrateVolumes converts the volumes in a record of 0.1.0, and lists what is set aside for them.
func migrateVolumes(asides *resources.Asides, r *records.Record) (all error) {
	for i := range r.Place.Volumes {
		v := &r.Place.Volumes[i]
		all = errors.Join(all, migrateVolume(v))
		if v.SetAside != "" {
			all = errors.Join(all, asides.Add(r.Spec.Name, v.Host, v.SetAside))
		}
		if replaced := v.Host + replacedSuffix; files.Exists(replaced) {
			all = errors.Join(all, asides.Add(r.Spec.Name, v.Host, replaced))
		}
	}
	return all
}

// migrateVolume converts a volume that was arriving under 0.1.0. That release received files at Staged, beside their
// directory. It then moved them in, and kept the directory's previous content at Aside until the tree was accepted.
//
// Mounts follow a renamed directory, so a running tree is not affected. Files that cannot be moved stay where they are.
func migrateVolume(v *volumes.Volume) (err error) {
	switch {
	case v.Aside != "":
		v.Brought = volumes.There(v.Aside) // else nothing was set aside yet, and what stands at Host was always there
		if v.Brought {
			v.SetAside = v.Aside
		}
		v.Aside = ""
	case v.Staged != "" && volumes.There(v.Staged):
		next, err := volumes.Incoming(v.Volume, nil)
		if err != nil || next.Within {
			return err
		}
		if next.SetAside != "" {
			if err := volumes.Rename(v.Host, next.SetAside); err != nil {
				return err
			}
		}
		if err := volumes.Rename(v.Staged, v.Host); err != nil {
			return err
		}
		*v = next
	default:
		v.Staged = ""
	}
	if v.Brought {
		v.Dir, err = volumes.Identify(v.Host)
	}
	return errs.Except(err, fs.ErrNotExist)
}

// migrateRunning completes the records of running trees, and returns the problems that remain. One goroutine calls it
// again and again: a move that began before the upgrade ends after the worker's start, and docker may be down then.
func (h *Host) migrateRunning(ctx context.Context) (problems []reason.Reason) {
	for _, r := range h.here.Store.All() {
		if h.runsOutsideUnit(r) {
			if err := h.unlessBusy(ctx, r, func(ctx context.Context, svc *Service) error { return svc.claimUnitLocked(ctx) }); err != nil {
				problems = append(problems, host.Unrepaired("what keeps service "+r.Spec.Name+" from starting twice", err))
			}
		}
		if h.mayLackProject(r) {
			_ = h.unlessBusy(ctx, r, func(ctx context.Context, svc *Service) error { return svc.addProjectLocked(ctx) }) // the next call tries again
		}
	}
	return problems
}

// unlessBusy calls f with the lock of r's workload, unless somebody else holds that for long.
func (h *Host) unlessBusy(ctx context.Context, r records.Record, f func(context.Context, *Service) error) error {
	locking, cancel := context.WithTimeout(ctx, host.DriftEvery/4)
	defer cancel()
	svc := h.service(r.Spec.Name)
	unlock, busy := svc.acquireLock(locking)
	if busy != nil {
		return nil // the next call tries again
	}
	defer unlock()
	ctx, stop := context.WithTimeout(ctx, resources.EndTime)
	defer stop()
	return f(ctx, svc)
}

// runsOutsideUnit reports whether r's tree was adopted by its unit, and 0.1.0 or 0.2.0 has restored it on this host
// without disarming the unit.
func (h *Host) runsOutsideUnit(r records.Record) bool {
	stays := (r.State == workload.Running || r.State == workload.Stopped) && !r.Probation
	return stays && r.LacksUnit() && !r.Place.Foreign && !h.here.Drill && supervisor.Booted()
}

// claimUnitLocked disarms the unit of a tree that runs outside it, even if the unit does not exist: its package would
// start a second copy as soon as somebody installs it. The unit starts the next tree.
func (svc *Service) claimUnitLocked(ctx context.Context) error {
	r := svc.Record()
	if !svc.host.runsOutsideUnit(r) {
		return nil
	}
	r.Service.Service = supervisor.Systemd(r.Spec.Find.Unit)
	runs, err := r.Service.Runs(ctx)
	if err != nil {
		return err
	}
	if runs {
		return startedMeanwhile(r)
	}
	return svc.disarmLocked(ctx, &r, false)
}

// mayLackProject reports whether r may be of a compose project's container that was adopted before 0.4.0.
func (h *Host) mayLackProject(r records.Record) bool {
	return r.State == workload.Running && r.ProjectName() == "" && len(r.Place.AwayNotes()) > 0 && !h.projectAsked[r.Spec.Name]
}

// addProjectLocked asks docker for the container's project, and records it.
func (svc *Service) addProjectLocked(ctx context.Context) error {
	r := svc.Record()
	if !svc.host.mayLackProject(r) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if err := svc.host.driver(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return err
	}
	svc.keepLocked(r)
	if svc.host.projectAsked == nil {
		svc.host.projectAsked = map[string]bool{}
	}
	svc.host.projectAsked[svc.Name] = true
	return nil
}
