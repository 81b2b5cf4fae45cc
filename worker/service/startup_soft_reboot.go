package service

import (
	"context"
	"errors"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// afterSoftRebootLocked treats `systemctl soft-reboot` like a real reboot, although the kernel's boot id stays. It
// marks the record as one of an earlier boot, and removes what a reboot would have: the cgroup, address and firewall
// rules, and the keeper's files in /run.
func (rc *Reconciler) afterSoftRebootLocked(ctx context.Context, e *Entry) {
	r := e.Record()
	if r.SoftReboots == rc.Here.Store.SoftReboots || r.State == records.Gone {
		return
	}
	var err error
	if r.Boot == rc.Registry.Boot && r.Alive() && rootLives(r) { // as a unit with SurviveFinalKillSignal= does
		if r.Migration == "" || r.Role == migration.Target && !r.Probation && !r.Service.Arrives && r.Cold == nil {
			rc.keepSurvivor(ctx, e, r)
			return
		}
		err = cgroup.Group(r.Place.Cgroup).Kill(ctx) // its migration takes the new boot id for proof of its death
	}
	if r.Boot == rc.Registry.Boot && (r.Cold != nil || len(r.Barred) > 0) && r.Role == migration.Target {
		err = errors.Join(err, rc.Here.Barriers.Lift(barrierOf(rc.Here, r)))
	}
	kept := r.AddressKept == rc.Registry.Boot
	if r.AddressKept = ""; r.Boot == rc.Registry.Boot && (r.Alive() || r.Uncleared) {
		err = errors.Join(err, rc.Follower.FreeResources(ctx, r))
	} else if kept {
		err = errors.Join(err, rc.Here.Disconnect(ctx, r.Spec))
	}
	if r.Service.Pinned {
		err = errors.Join(err, r.Service.EndBoot())
	}
	if err != nil {
		rc.Log.Error("cannot remove what a soft reboot has left of a workload", "workload", e.Name, "error", err)
	}
	e.KeepLocked(ofEarlierBoot(r, rc.Registry.Boot))
}

// keepSurvivor goes on with a tree that has survived a soft reboot.
func (rc *Reconciler) keepSurvivor(ctx context.Context, e *Entry, r records.Record) {
	if r.Service.Pinned && r.State != workload.Fenced {
		if err := r.Service.Pin(ctx); err != nil {
			rc.Log.Warn("a service that has survived a soft reboot cannot be restarted", "workload", e.Name, "error", err)
		}
	}
	e.KeepLocked(r)
}

// ofEarlierBoot returns r without any mention of the present boot.
func ofEarlierBoot(r records.Record, boot string) records.Record {
	if r.Boot == boot {
		r.Boot = boot + ", before a soft reboot"
	}
	if r.Settled, r.AddressKept = "", ""; r.Restoring != nil {
		r.Restoring = &records.Restoring{Before: ofEarlierBoot(r.Restoring.Before, boot), Files: r.Restoring.Files}
	}
	return r
}
