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
func (svc *Service) afterSoftRebootLocked(ctx context.Context) {
	r := svc.Record()
	if r.SoftReboots == svc.host.here.Store.SoftReboots || r.State == records.Gone {
		return
	}
	var err error
	if r.Boot == svc.host.boot && r.Alive() && rootLives(r) { // as a unit with SurviveFinalKillSignal= does
		if r.Migration == "" || r.Role == migration.Target && !r.Probation && !r.Service.Arrives && r.Cold == nil {
			svc.keepSurvivor(ctx, r)
			return
		}
		err = cgroup.Group(r.Place.Cgroup).Kill(ctx) // its migration takes the new boot id for proof of its death
	}
	if r.Boot == svc.host.boot && (r.Cold != nil || len(r.Barred) > 0) && r.Role == migration.Target {
		err = errors.Join(err, svc.host.here.Barriers.Lift(barrierOf(svc.host.here, r)))
	}
	kept := r.AddressKept == svc.host.boot
	r.AddressKept = ""
	if r.Boot == svc.host.boot && (r.Alive() || r.Uncleared) {
		err = errors.Join(err, svc.freeResources(ctx, r))
	} else if kept {
		err = errors.Join(err, svc.host.here.Disconnect(ctx, r.Spec))
	}
	if r.Service.Pinned {
		err = errors.Join(err, r.Service.EndBoot())
	}
	if err != nil {
		svc.host.log.Error("cannot remove what a soft reboot has left of a workload", "workload", svc.Name, "error", err)
	}
	svc.keepLocked(ofEarlierBoot(r, svc.host.boot))
}

// keepSurvivor goes on with a tree that has survived a soft reboot.
func (svc *Service) keepSurvivor(ctx context.Context, r records.Record) {
	if r.Service.Pinned && r.State != workload.Fenced {
		if err := r.Service.Pin(ctx); err != nil {
			svc.host.log.Warn("a service that has survived a soft reboot cannot be restarted", "workload", svc.Name, "error", err)
		}
	}
	svc.keepLocked(r)
}

// ofEarlierBoot returns r without any mention of the present boot.
func ofEarlierBoot(r records.Record, boot string) records.Record {
	if r.Boot == boot {
		r.Boot = boot + ", before a soft reboot"
	}
	r.Settled = ""
	r.AddressKept = ""
	if r.Restoring != nil {
		r.Restoring = &records.Restoring{Before: ofEarlierBoot(r.Restoring.Before, boot), Files: r.Restoring.Files}
	}
	return r
}
