package coordinator

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// mayShare refuses a protection whose workloads cannot have restore points of one instant.
func (c *Coordinator) mayShare(ctx context.Context, l *lead, w record.Workload, p api.Protection) error {
	for _, name := range p.With {
		other, err := c.workloadRecord(name)
		switch {
		case err != nil:
			return err
		case name == w.Name:
			return errs.New(errs.Invalid, "%s is named twice", name)
		case other.Ended():
			return errs.New(errs.Conflict, "%s is %s: there is nothing to protect", name, other.Life).
				WithNext("drover show %s", name)
		case w.Migration != "" || other.Migration != "":
			return errs.New(errs.Conflict, "%s or %s is being moved: only on one host can they have points of one instant",
				w.Name, name).WithNext("try again when they have moved")
		case other.Owner != w.Owner:
			return errs.New(errs.Refused,
				"%s runs on %s and %s on %s: only on one host can they have restore points of one instant", w.Name, w.Owner,
				name, other.Owner).WithNext("drover migrate %s --to %s", name, w.Owner)
		}
		l.protections.again(name)
		own := p
		other.Protection = &own
		if err := c.findPointHosts(ctx, l, other); err != nil {
			return err
		}
	}
	return nil
}

// ofOneInstant drops the points that should share their instant with other workloads but are not known to; see
// protect.OneInstant.
func (c *Coordinator) ofOneInstant(ctx context.Context, l *lead, points []api.Point) []api.Point {
	var others []record.Workload
	for _, p := range points {
		for _, name := range p.With {
			other, err := c.workloadRecord(name)
			if err == nil && p.Apart && !slices.ContainsFunc(others, func(w record.Workload) bool { return w.Name == name }) {
				others = append(others, other)
			}
		}
	}
	if len(others) == 0 {
		return points
	}
	theirs := c.pointsOf(ctx, l, others)
	return protect.OneInstant(points, theirs.Points, c.node.View().Workloads) // one that is recovered meanwhile says to what
}

// notBackAt returns the workloads that have a restore point of the same instant but were not recovered from it. last is
// the previous recovery. If that used the same instant, the workloads recovered then have run on since, and count too.
func (c *Coordinator) notBackAt(p api.Point, last *api.Recovery) (names []string) {
	if last != nil && last.Point.Equal(p.Time) {
		return p.With
	}
	for _, name := range p.With {
		w, err := c.workloadRecord(name)
		if r := w.Recovery.Stands(); err == nil && (r == nil || !r.Point.Equal(p.Time)) {
			names = append(names, name)
		}
	}
	return names
}
