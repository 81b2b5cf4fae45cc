package discovery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/crypto/pki"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
	"drover/internal/wait"
	"drover/transfer/link"
)

// ComposeProjects is a leader's care for compose projects.
type ComposeProjects struct {
	Node       *node.Node
	Fleet      *fleet.Fleet
	Lifecycle  *services.Services
	Discovery  *Discovery
	Protection *protection.Protector

	busy node.Claims // the projects whose members are being changed, by project.key
	// problems has the reason.Reason why a container cannot join, by project.key.
	problems sync.Map
	// unprotected has the members that are to get their set's protection as soon as they run. From format 9 on,
	// record.Workload.ProtectionDue tells the next leader.
	unprotected sync.Map
}

// Join puts a container that has just been adopted into the set of its project, unless it was given another.
func (p *ComposeProjects) Join(ctx context.Context, w api.Workload) (api.Workload, error) {
	project := w.Status.ProjectName()
	if project == "" || w.SetName() != "" {
		return w, nil
	}
	set := labels.Set{api.SetLabel: p.Discovery.SetOfProject(project, w.Owner)}
	p.Node.Read(func(s *record.State) {
		for _, m := range s.SetNamed(set[api.SetLabel]).Members {
			if m.Project() == project {
				set[api.ProjectLabel] = project
			}
		}
	})
	w.Labels = w.Labels.With(set)
	return w, p.Node.Record(ctx, record.Label{LabelRequest: api.LabelRequest{Workloads: []string{w.Name}, Set: set}})
}

// project is the members of one project that was adopted as a whole, by name.
type project struct {
	key, name string
	members   []record.Workload
}

// all returns the projects by their keys.
func (p *ComposeProjects) all() map[string]project {
	all := map[string]project{}
	p.Node.Read(func(s *record.State) {
		for _, set := range s.Sets() {
			for _, w := range set.Members {
				if key := keyOf(w); key != "" {
					all[key] = project{key, w.Project(), append(all[key].members, w)}
				}
			}
		}
	})
	return all
}

func keyOf(w record.Workload) string {
	if w.Project() == "" || w.SetName() == "" {
		return ""
	}
	return w.SetName() + "/" + w.Project()
}

// living returns the members that have trees.
func (pr project) living() []record.Workload {
	return slices.DeleteFunc(slices.Clone(pr.members), record.Workload.Ended)
}

// host returns where the project is. It is "" while a member is moving or being started, or if they are on several hosts.
func (pr project) host() string {
	some := pr.living()
	if len(some) == 0 {
		some = pr.members
	}
	if len(some) == 0 || slices.ContainsFunc(some, func(w record.Workload) bool {
		return w.Owner != some[0].Owner || w.Migration != "" || w.Life == record.Starting
	}) {
		return ""
	}
	return some[0].Owner
}

// with calls f while nothing else changes the members of a workload's project. It does nothing if there is no such project.
func (p *ComposeProjects) with(ctx context.Context, name string, f func(project) error) error {
	w, _ := p.Node.Workload(name) // the caller reports an unknown one
	for key := keyOf(w); key != "" && ctx.Err() == nil; wait.Sleep(ctx, pollEvery) {
		if release, free := p.busy.Take(key); free {
			return func() error { defer release(); return f(p.all()[key]) }()
		}
	}
	return ctx.Err()
}

const (
	pollEvery  = 200 * time.Millisecond
	tendEvery  = 2 * time.Second
	retryAfter = 15 * time.Second
	tendWithin = 2 * time.Minute
)

// Run tends the projects until ctx is done.
func (p *ComposeProjects) Run(ctx context.Context) {
	var work sync.WaitGroup
	var tending node.Claims
	defer work.Wait()
	for wait.Sleep(ctx, tendEvery) {
		for key, pr := range p.all() {
			release, free := tending.Take(key)
			if !free {
				continue
			}
			work.Go(func() {
				defer release()
				if err := p.tend(ctx, pr); err != nil && ctx.Err() == nil {
					p.Node.Log.Warn("a set is not in step with its compose project; retrying", "project", pr.name, "error", err)
					wait.Sleep(ctx, retryAfter)
				}
			})
		}
	}
}

func (p *ComposeProjects) tend(ctx context.Context, pr project) (err error) {
	ctx, cancel := context.WithTimeout(link.WithPeer(ctx, pki.Worker(pr.members[0].Owner)), tendWithin)
	defer cancel()
	release, free := p.busy.Take(pr.key)
	if !free {
		return nil
	}
	defer release()
	if host := pr.host(); host == "" || p.Fleet.Silent(host, time.Now()) {
		return nil
	}
	err = errors.Join(p.bringAlong(ctx, pr), p.protect(ctx, pr))
	if !slices.ContainsFunc(pr.members, func(w record.Workload) bool {
		st, _ := p.Fleet.Status(w.Owner, w.Name)
		return st.Project != nil && st.Project.Grew
	}) {
		p.problems.Delete(pr.key)
		return err
	}
	return errors.Join(err, p.catchUp(ctx, pr))
}

// Report adds the containers that cannot join to the cluster's status.
func (p *ComposeProjects) Report(st *api.ClusterStatus) {
	for key, why := range p.problems.Range {
		if _, exists := p.all()[key.(string)]; exists {
			st.Reasons = append(st.Reasons, why.(reason.Reason))
		}
	}
}
