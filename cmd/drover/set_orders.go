package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// namedSet returns the set that a user means by NAME or set/NAME. It has no members if a workload is meant, or nothing.
func (c *cluster) namedSet(ctx context.Context, typed string) (render.Set, error) {
	name, isSet := strings.CutPrefix(typed, "set/")
	if !isSet {
		if _, err := c.Workload(ctx, name); err == nil || errs.KindOf(err) != errs.NotFound && errs.KindOf(err) != errs.Invalid {
			return render.Set{}, nil
		}
	}
	members, err := membersOf(ctx, c, name) // for a bare name, the command's own call reports a failure
	if isSet && len(members) == 0 {
		return render.Set{}, cmp.Or(err, noSuch("set", name))
	}
	return render.Set{Name: name, Members: members}, nil
}

// setToChange is namedSet for a command that would otherwise change one workload alone. A set is often named after a member,
// and a command for that member must not reach the others once it is gone. So only a whole compose project needs no prefix.
func (c *cluster) setToChange(ctx context.Context, typed string) (render.Set, error) {
	set, err := c.namedSet(ctx, typed)
	isProject := slices.ContainsFunc(set.Members, func(w api.Workload) bool { return w.Labels[api.ProjectLabel] != "" })
	if len(set.Members) > 0 && typed == set.Name && !isProject {
		return render.Set{}, onlyASet(typed)
	}
	return set, err
}

func onlyASet(name string) error {
	return errs.New(errs.NotFound, "no service is called %q", name).WithNext("if you mean all members of that set, write set/%s", name)
}

// meantToRun returns the members without those that compose has no more use for.
func meantToRun(set render.Set) []api.Workload {
	return slices.DeleteFunc(slices.Clone(set.Members), func(w api.Workload) bool {
		return w.Status.End.IsCarried() || w.Status.Project != nil && w.Status.Project.Done
	})
}

// stopSet stops the members of a set, each before those that it depends on.
func (a *app) stopSet(ctx context.Context, c *cluster, set render.Set, signal int, grace time.Duration) error {
	depth := func(w api.Workload) int {
		if w.Status.Project == nil {
			return 0
		}
		return len(w.Status.Project.After)
	}
	members := meantToRun(set)
	slices.SortStableFunc(members, func(a, b api.Workload) int { return depth(b) - depth(a) })
	for _, w := range members {
		a.Say("stopping %s", w.Name)
		if _, err := c.Stop(ctx, w.Name, signal, grace); err != nil {
			return err
		}
	}
	return nil
}

// startSet orders the start of all members at once, and shows the set. Their host keeps to the order of depends_on.
func (a *app) startSet(ctx context.Context, c *cluster, set render.Set) error {
	var starts errgroup.Group
	for _, w := range meantToRun(set) {
		a.Say("starting %s", w.Name)
		starts.Go(func() error { _, err := c.StartWorkload(ctx, w.Name); return err })
	}
	if err := starts.Wait(); err != nil {
		return err
	}
	return a.showSet(ctx, c, set.Name)
}

func (a *app) showSet(ctx context.Context, c *cluster, name string) error {
	v, err := findSet(ctx, c, name)
	if err != nil {
		return err
	}
	return a.Show(v)
}

// releaseSet releases all members of a set. It checks each before it releases any.
func (a *app) releaseSet(ctx context.Context, c *cluster, set render.Set) error {
	for _, w := range set.Members {
		if w.Protection != nil {
			return errs.New(errs.Conflict, "%s is protected, and its restore points would go", w.Name).WithNext("drover unprotect set/%s, then repeat the command", set.Name)
		}
		if _, err := c.HandBack(ctx, w.Name, api.HandBackRequest{DryRun: true}); err != nil {
			return err
		}
	}
	v := render.Removed{Confirmation: render.Confirmation{Done: "released", Name: set.Name}, Workload: set.Name}
	for _, w := range set.Members {
		a.Say("releasing %s", w.Name)
		stays, err := c.Release(ctx, w.Name)
		if err != nil {
			return err
		}
		if v.Files = append(v.Files, stays.Files...); stays.Address != "" {
			v.Address = stays.Address
		}
	}
	return a.Show(v)
}

// restartSet restarts a set, unless nothing could start one of its members again.
func (a *app) restartSet(ctx context.Context, c *cluster, set render.Set, grace time.Duration) error {
	for _, w := range meantToRun(set) {
		if t := w.Spec.Traits(); !t.Supervised && !t.Sandboxed {
			return errs.New(errs.Refused, "%s was adopted as a plain process, so it might not start again; nothing was stopped", w.Name).
				WithNext("restart the other services one by one")
		}
	}
	if !slices.ContainsFunc(set.Members, func(w api.Workload) bool { return w.Status.Project != nil }) {
		return a.restartEach(ctx, c, set, grace)
	}
	if err := a.stopSet(ctx, c, set, 0, grace); err != nil {
		next := "drover start set/" + set.Name + " starts the members that were stopped"
		if own := errs.NextOf(err); own != "" {
			next += "; " + own
		}
		return errs.New(errs.KindOf(err), "%w", err).WithNext("%s", next)
	}
	return a.startSet(ctx, c, set)
}

// restartEach restarts each member. All orders go out at once, because their host keeps to the units' After= only among
// the restarts that it knows of.
func (a *app) restartEach(ctx context.Context, c *cluster, set render.Set, grace time.Duration) error {
	var restarts errgroup.Group
	for _, w := range meantToRun(set) {
		a.Say("restarting %s", w.Name)
		restarts.Go(func() error { _, err := c.RestartWorkload(ctx, w.Name, grace); return err })
	}
	if err := restarts.Wait(); err != nil {
		return err
	}
	return a.showSet(ctx, c, set.Name)
}
