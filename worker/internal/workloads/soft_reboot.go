package workloads

import (
	"context"
	"errors"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
	"drover/worker/internal/tree/cgroup"
)

// afterSoftReboot makes a record from before a soft reboot one of an earlier boot, and removes what a reboot would have:
// the kernel has kept its cgroup, address and fences, and /run its keeper's files. The caller holds e's turn.
func (h *Host) afterSoftReboot(ctx context.Context, e *entry) {
	r := h.record(e)
	if r.SoftReboots == h.store.SoftReboots || r.State == records.Gone {
		return
	}
	var err error
	if r.Boot == h.boot && r.Alive() && lives(r) { // as a unit with SurviveFinalKillSignal= does
		if r.Migration == "" || r.Role == migration.Target && !r.Probation && !r.Service.Arrives && r.Cold == nil {
			h.keepSurvivor(ctx, e, r)
			return
		}
		err = cgroup.Group(r.Place.Cgroup).Kill(ctx) // its migration takes the new boot id for proof of its death
	}
	if r.Boot == h.boot && r.Cold != nil && r.Role == migration.Target {
		err = errors.Join(err, h.here.Barriers.Lift(h.barrier(r)))
	}
	kept := r.AddressKept == h.boot
	if r.AddressKept = ""; r.Boot == h.boot && (r.Alive() || r.Uncleared) {
		err = errors.Join(err, h.clearAfter(ctx, r))
	} else if kept {
		err = errors.Join(err, h.here.Disconnect(ctx, r.Spec))
	}
	if r.Service.Pinned {
		err = errors.Join(err, r.Service.EndBoot())
	}
	if err != nil {
		h.log.Error("cannot remove what a soft reboot has left of a workload", "workload", e.name, "error", err)
	}
	h.keep(e, ofEarlierBoot(r, h.boot))
}

// keepSurvivor goes on with a tree that has outlived a soft reboot.
func (h *Host) keepSurvivor(ctx context.Context, e *entry, r records.Record) {
	if r.Service.Pinned && r.State != workload.Fenced {
		if err := r.Service.Pin(ctx); err != nil {
			h.log.Warn("a service that has outlived a soft reboot cannot be restarted", "workload", e.name, "error", err)
		}
	}
	h.keep(e, r)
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
