package discovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// followedWithin is how long a host may take to follow a container that compose has created anew.
const followedWithin = 30 * time.Second

// Protect protects a workload, once the record knows what compose has just done.
func (p *ComposeProjects) Protect(ctx context.Context, name string, asked api.Protection) (api.Workload, error) {
	_ = p.with(ctx, name, func(pr project) error { return p.catchUp(ctx, pr) }) // health reports a failure
	return p.Protection.ProtectOrUndo(ctx, name, asked)
}

// catchUp makes every running container of a project a living member.
func (p *ComposeProjects) catchUp(ctx context.Context, pr project) error {
	host := pr.host()
	if host == "" {
		return nil
	}
	found, err := p.Discovery.Discover(ctx, api.UnmanagedQuery{Hosts: []string{host}, Project: pr.name})
	if err != nil {
		return err
	}
	var why reason.Reason
	for _, s := range found[0].Services {
		if pr = p.all()[pr.key]; s.Spec == nil || pr.host() != host {
			continue
		}
		if failed := p.admit(ctx, pr, *s.Spec); failed != nil {
			why = cannotJoin(s, host, failed)
		}
	}
	if p.problems.Delete(pr.key); why.Code != "" {
		p.problems.Store(pr.key, why)
		err = errs.New(errs.Refused, "%s", why.Text).WithNext("%s", why.Command)
	}
	if found[0].Unknown == "" {
		p.learn(ctx, host, p.all()[pr.key].members)
	}
	return err
}

func cannotJoin(s api.Service, host string, err error) reason.Reason {
	fix, container := cmp.Or(errs.NextOf(err), "fix that"), strings.TrimPrefix(s.Name, "docker:")
	if errs.Has(err, errs.NeedsVolume) {
		fix += fmt.Sprintf(", added to `drover adopt %s --container docker:%s --host %s`", s.Spec.Name, container, host)
	}
	return reason.New(reason.ServiceNotAdopted, "%s on %s cannot join compose project %s: %v", s.Name, host, s.Project, err).
		WithCommand("%s; or run `docker stop %s` there", fix, container)
}

// learn records which members have ended or run again, without waiting for their host's heartbeat.
func (p *ComposeProjects) learn(ctx context.Context, host string, members []record.Workload) {
	var names []string
	for _, w := range members {
		names = append(names, w.Name)
	}
	answered := p.Fleet.Refresh(ctx, host, names...)
	for _, w := range members {
		st, _ := p.Fleet.Status(host, w.Name)
		if change := services.News(w, st, time.Now()); change != nil && answered && w.Owner == host {
			p.Fleet.Learn(ctx, host, []record.Change{change})
		}
	}
}

// admit makes a running container a living member.
func (p *ComposeProjects) admit(ctx context.Context, pr project, spec workload.Spec) error {
	host, like := pr.host(), pr.members[0]
	i := slices.IndexFunc(pr.members, func(w record.Workload) bool { return w.Spec.Find == spec.Find })
	if i < 0 {
		spec.Fallback, spec.ResetConnections = like.Spec.Fallback, like.Spec.ResetConnections
		return p.adopt(ctx, spec, record.WorkloadAdd{Spec: spec, Owner: host, Labels: like.Labels, Group: like.Group, Joins: true})
	}
	w := pr.members[i]
	st, err := p.Fleet.StatusOn(ctx, host, w.Name)
	switch {
	case w.Owner != host && !w.End.IsCarried():
		return errs.New(errs.Conflict, "%s belongs to %s, which may have newer data", w.Name, w.Owner).WithNext("drover show %s", w.Name)
	case w.End.IsCarried(), err != nil && errs.KindOf(err) == errs.NotFound:
		return p.adopt(ctx, w.Spec.WithFound(nil), record.WorkloadRaise{Name: w.Name, Epoch: w.Epoch, Owner: host, Joins: true})
	case err != nil:
		return err
	case st.End != nil && !st.Restartable: // compose has replaced a container that drover had stopped
		_, err = p.Lifecycle.StartWorkload(ctx, w.Name)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, followedWithin)
	defer cancel()
	if !wait.Until(ctx, pollEvery, func() bool { state, _ := p.Fleet.StateOn(ctx, host, w.Name); return state == workload.Running }) {
		return errs.New(errs.Timeout, "its host does not follow it").WithNext("drover show %s", w.Name)
	}
	return nil
}

// adopt records a change that gives a workload to a host, even a cordoned one, and has the host adopt it.
func (p *ComposeProjects) adopt(ctx context.Context, spec workload.Spec, change record.Change) error {
	release, err := p.Lifecycle.Starting(spec.Name)
	if err != nil {
		return err
	}
	defer release()
	free, err := p.Lifecycle.ClaimAddress(spec)
	if err != nil {
		return err
	}
	defer free()
	w, err := p.Lifecycle.Give(ctx, spec.Name, change)
	if err == nil {
		_, err = p.Lifecycle.Order(ctx, w, "adopt", func(host workerapi.Calls) (workload.Status, error) { return host.Start(ctx, spec, w.Epoch) })
	}
	if err == nil {
		p.unprotected.Store(w.Name, true)
		p.Node.Log.Info("a container has joined its compose project", "workload", w.Name, "host", w.Owner)
	}
	return err
}

// protect gives the set's protection to a member that has joined, or that did not run when the set was protected. It
// changes one member at a time.
func (p *ComposeProjects) protect(ctx context.Context, pr project) error {
	var like record.Workload
	for _, w := range pr.living() {
		if w.Protection != nil && (like.Protection == nil || len(w.Protection.With) > len(like.Protection.With)) {
			like = w
		}
	}
	for _, w := range pr.members {
		_, isDue := p.unprotected.Load(w.Name)
		switch {
		case like.Protection == nil || w.Name == like.Name && len(w.Protection.With) > 0 || slices.Contains(like.Protection.With, w.Name):
			p.unprotected.Delete(w.Name)
		case w.Ended() && (w.Protection != nil || like.Protection.Since.After(w.Since)):
			p.unprotected.Store(w.Name, true)
		case (isDue || w.ProtectionDue) && !w.Ended() && w.Name != like.Name:
			_, err := p.Protection.Protect(ctx, w.Name, p.sharedWith(like, w))
			if err == nil {
				p.unprotected.Delete(w.Name)
			}
			return err
		}
	}
	return nil
}

// sharedWith returns the protection under which w has points of the same instants as like, if it can.
func (p *ComposeProjects) sharedWith(like, w record.Workload) api.Protection {
	members := map[string]*api.Protection{}
	for _, name := range append([]string{like.Name}, like.Protection.With...) {
		if m, err := p.Node.Workload(name); err == nil && !m.Ended() {
			members[name] = m.Protection
		}
	}
	same := *like.Protection
	same.With = nil
	same.With, _ = protection.Share(same, members, p.Node.Level()) // those that are apart have their protection
	same.Probing = api.Probing{}
	if w.Protection != nil {
		same.Probing = w.Protection.Probing
	}
	return same
}
