package discovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// The running members of a project carry the containers and volumes of the others, in moves and restore points. So the host
// forgets an ended member before a move. The record does too, unless that would lose restore points or settings: such a
// member stays listed with its set, until its container runs again.

// Complete implements moves.Projects.
func (p *ComposeProjects) Complete(ctx context.Context, name string) error {
	return p.with(ctx, name, func(pr project) error {
		if err := p.catchUp(ctx, pr); err != nil {
			return err
		}
		_, err := p.all()[pr.key].toCarry()
		return err
	})
}

// toCarry returns the ended members that a move would carry. It fails if one of them cannot be.
func (pr project) toCarry() (ended []record.Workload, _ error) {
	for _, w := range pr.members {
		refuse := func(why string) *errs.Error {
			return errs.New(errs.Refused, "project %s cannot move while %s does not run: it %s", pr.name, w.Name, why).WithNext("drover start %s", w.Name)
		}
		const startOrForget = "drover start %s; or, to do without that, drover rm %[1]s"
		switch {
		case !w.Ended() || w.Owner != pr.host() || len(pr.living()) == 0 || w.End.IsCarried():
		case w.End.Restarts():
			return nil, refuse("is being started again").WithNext("wait for that; or, for it to move as it is, drover stop %s", w.Name)
		case w.Life == record.Lost:
			return nil, refuse("went down with its host")
		case w.Spec.Address != "":
			return nil, refuse("has the address "+w.Spec.Address).WithNext(startOrForget, w.Name)
		case len(w.Spec.WithFound(nil).Carried()) > 0:
			return nil, refuse("has the volume "+w.Spec.Carried()[0]).WithNext(startOrForget, w.Name)
		default:
			ended = append(ended, w)
		}
	}
	return ended, nil
}

// Pack implements moves.Projects.
func (p *ComposeProjects) Pack(ctx context.Context, name string) error {
	return p.with(ctx, name, func(pr project) error {
		ended, err := pr.toCarry()
		for _, w := range ended {
			err = cmp.Or(err, errs.Wrap(p.pack(ctx, w), "leave %s to its project", w.Name))
		}
		return err
	})
}

func (p *ComposeProjects) pack(ctx context.Context, w record.Workload) error {
	release, err := p.Lifecycle.Starting(w.Name)
	if err != nil {
		return err
	}
	defer release()
	host, err := p.Fleet.Awake(w.Owner)
	if err != nil {
		return err
	}
	if err := host.Remove(ctx, w.Name, false); err != nil && errs.KindOf(err) != errs.NotFound { // its container and volumes stay
		return errs.New(errs.KindOf(err), "%w", err).WithNext("try again")
	}
	p.Fleet.Drop(w.Owner, w.Name)
	if w.Protection == nil && len(w.Points.All())+len(w.Spec.Jobs)+len(w.Spec.Accepted)+len(w.Spec.Shared()) == 0 {
		return p.Node.Record(ctx, record.WorkloadRemove{Name: w.Name, Epoch: w.Epoch})
	}
	return p.markCarried(ctx, w, w.Owner)
}

// markCarried gives an ended member to a host that has no record of it. The new epoch keeps its former host from running
// it. The caller has claimed the workload.
func (p *ComposeProjects) markCarried(ctx context.Context, w record.Workload, host string) error {
	w, err := p.Lifecycle.Give(ctx, w.Name, record.WorkloadRaise{Name: w.Name, Epoch: w.Epoch, Owner: host})
	if err != nil {
		return err
	}
	end := workload.End{Cause: workload.StoppedBy, At: cmp.Or(w.ExitedAt, time.Now().UTC()), Detail: workload.CarriedByProject}
	return p.Node.Record(ctx, record.WorkloadExited{Name: w.Name, Epoch: w.Epoch, At: end.At, End: &end})
}

// wasRecoveredWithout reports whether the project was recovered from the host of a member that had ended there for good.
func (pr project) wasRecoveredWithout(w record.Workload) bool {
	return w.Life == record.Exited && !w.End.Restarts() && !slices.ContainsFunc(pr.living(), func(m record.Workload) bool {
		r := m.Recovery.Stands()
		return r == nil || r.From != w.Owner || r.Point.Before(w.ExitedAt)
	})
}

// bringAlong gives the carried members to the project's host, and has former hosts forget them. Their files stay there.
func (p *ComposeProjects) bringAlong(ctx context.Context, pr project) (err error) {
	for _, w := range pr.members {
		switch {
		case !w.Ended() || len(pr.living()) == 0:
		case w.Owner != pr.host() && (w.End.IsCarried() || pr.wasRecoveredWithout(w)):
			if release, busy := p.Lifecycle.Starting(w.Name); busy == nil {
				err = errors.Join(err, p.markCarried(ctx, w, pr.host()))
				release()
			}
		case w.End.IsCarried():
			err = errors.Join(err, p.forgetCopies(ctx, w))
		}
	}
	return err
}

func (p *ComposeProjects) forgetCopies(ctx context.Context, w record.Workload) error {
	for _, left := range p.Fleet.Copies(w.Name, w.Owner) {
		host, silent := p.Fleet.Awake(left.Host)
		if silent != nil || !fleet.Ended(left.State) {
			continue
		}
		err := host.Cede(ctx, w.Name) // it blocks the container's starts
		if err == nil {
			err = host.RemoveCopy(ctx, w.Name, w.Epoch, true)
		}
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}
