package services

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// RemoveHost removes a host. If it owns workloads, the caller must declare it permanently off, and they become lost.
// Unless it is off or the caller forces that, it must not have the only copy of anything.
func (l *Services) RemoveHost(ctx context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	var out api.HostRemoval
	if o.Off {
		if err := l.mayBeOff(ctx, name); err != nil {
			return out, err
		}
	}
	facts := l.fleet.Report(name).Facts
	last := l.lastPointsOn(name)
	if len(last) > 0 && !o.Off {
		return out, errs.New(errs.Conflict, "host %s has the last restore points of %s, which is lost or may be", name, node.Listed(last)).
			WithNext("drover recover %s; drover list points %[1]s shows where they are", last[0])
	}
	if !o.Off && !o.Force {
		select { // One at a time: each of two hosts could have the only other copy of what the other has.
		case l.removingHost <- struct{}{}:
			defer func() { <-l.removingHost }()
		case <-ctx.Done():
			return out, ctx.Err()
		}
		local, err := l.mayGo(ctx, name)
		if err != nil {
			return out, err
		}
		out.Local = &local
	}
	if err := l.node.Record(ctx, record.HostRemove{Name: name, Off: o.Off}); err != nil {
		return out, err
	}
	if o.Off {
		out.LastPoints = last
		l.node.Read(func(s *record.State) {
			for _, w := range node.Sorted(s.Workloads) {
				if w.Owner == name && w.Life == record.Lost {
					out.Lost = append(out.Lost, w.Name)
				}
			}
		})
		l.node.Log.Warn("removed a host that an operator declared off", "host", name, "by", node.By(ctx), "lost", out.Lost)
	}
	out.SetAside, out.OldData = facts.SetAside, facts.OldData
	for _, kept := range facts.Points {
		out.Points = append(out.Points, kept.Workload)
	}
	l.fleet.Forget(name)
	return out, nil
}

// mayGo refuses a host that has workloads or the only copy of anything, and one that cannot tell.
func (l *Services) mayGo(ctx context.Context, name string) (api.LocalSummary, error) {
	if _, err := l.node.Host(name); err != nil {
		return api.LocalSummary{}, err
	}
	var inUse error
	l.node.Read(func(s *record.State) { inUse = s.RefuseHostInUse(name) })
	silent := l.fleet.Silent(name, time.Now())
	switch {
	case inUse != nil && silent:
		return api.LocalSummary{}, errs.New(errs.Conflict, "%w, and is not heard of", inUse).WithNext("%s", fleet.WayOut(name))
	case inUse != nil:
		return api.LocalSummary{}, inUse
	case silent:
		return api.LocalSummary{}, errs.New(errs.Conflict, "host %s is not heard of, and may have the only copy of something", name).
			WithNext("%s", fleet.WayOut(name))
	}
	return l.RefuseOnlyCopies(ctx, name)
}

// mayBeOff is like fleet.IsOff, and also refuses while the outcome of a start order on the host is pending.
func (l *Services) mayBeOff(ctx context.Context, name string) error {
	if err := l.node.Fresh(ctx); err != nil {
		return err
	}
	if err := l.fleet.IsOff(ctx, name); err != nil {
		return err
	}
	var busy string
	l.node.Read(func(s *record.State) {
		for _, has := range s.Owned(name) {
			if l.starts.Taken(has) {
				busy = has
			}
		}
	})
	if busy != "" {
		return errs.New(errs.Conflict, "host %s was told to start %s, and is just being asked whether it did", name, busy).WithNext("try again in a minute")
	}
	return nil
}
