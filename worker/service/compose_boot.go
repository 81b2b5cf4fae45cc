package service

import (
	"context"
	"slices"
	"time"

	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/records"
)

// Boots reports whether an enabled unit would start r's project at a boot.
func (c *composeProjects) Boots(ctx context.Context, r records.Record) bool {
	if r.ProjectName() == "" {
		return false
	}
	unit, _ := c.host.attached.ProjectUnit(r.ProjectName())
	d, err := unit.Describe(ctx)
	return d.Enabled || unit.Enabled && (unit.Unwritten || err != nil)
}

// AfterBoot reports whether a member is to start after a boot, whatever docker says: a shutdown may have removed its
// container. A unit also starts a project that was down before, so r is then marked as lost with the host.
func (c *composeProjects) AfterBoot(ctx context.Context, r *records.Record) bool {
	if !c.Boots(ctx, *r) {
		return r.ProjectName() != "" && r.State == workload.Lost && r.Service.Pinned && r.Service.Boots
	}
	wasDown := !slices.ContainsFunc(c.host.here.Store.Members(r.ProjectName()), func(m records.Record) bool { return m.State != workload.Exited || m.StartDue })
	if wasDown && r.Stopping == "" && r.Service.Pinned {
		r.State = workload.Lost
		r.End = &workload.End{Cause: workload.HostDown, At: time.Now().UTC()}
	}
	return true
}

// isUnconfirmed reports whether a protected member had ended before the last boot, which has retired the project's compose
// files in its name too. Such a member does not ask the cluster for its owner.
func (c *composeProjects) isUnconfirmed(r records.Record) bool {
	return r.State == workload.Exited && r.Service.Pinned && r.Boot != c.host.boot && r.Stopping != records.Relinquished
}

// confirmEnded gives compose the unconfirmed members back, once the cluster has confirmed another member.
func (c *composeProjects) confirmEnded(ctx context.Context, members []records.Record) {
	boot := c.host.boot
	if !slices.ContainsFunc(members, func(m records.Record) bool {
		return m.Service.Pinned && m.Boot == boot && (m.State == workload.Running || m.StartDue)
	}) {
		return
	}
	for _, m := range members {
		if !c.isUnconfirmed(m) {
			continue
		}
		e := c.host.service(m.Spec.Name)
		err := e.withLock(ctx, func() error {
			r := e.Record()
			if !c.isUnconfirmed(r) || r.Settled != boot {
				return nil
			}
			r.Boot = boot
			r.Migration = ""
			r.Role = ""
			r.Uncleared = false
			if r.Stopping == "" {
				r.Service.MarkReturn()
			}
			if err := manager.ReinstateStarts(c.host.driver(r.Spec).Guard.Guarded(r)); err != nil {
				return err
			}
			return c.host.here.Store.Put(r)
		})
		e.supervise()
		if err != nil {
			c.host.here.Log.Warn("cannot give a service back to compose; retrying", "workload", e.Name, "error", err)
		}
	}
}
