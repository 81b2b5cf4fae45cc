package coordinator

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"sync"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// podCalls checks each call of the role, and passes it on.
type podCalls struct {
	api.Calls // refuses everything
	all       api.Calls
}

// podName matches the names that drover-kube gives to workloads. The role is limited to them, because a name also stands
// for the migrations, restore points and files of a workload that the record no longer has.
var podName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^pod-[0-9a-f-]{13}-`) })

func isForeign(w api.Workload) bool { return w.Spec.Pod == nil || !podName().MatchString(w.Name) }

// checkNames refuses unless each name is of drover-kube's form, and is free or belongs to a pod's container.
func (c podCalls) checkNames(ctx context.Context, names ...string) error {
	for _, name := range names {
		if _, err := c.Workload(ctx, name); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}

// Cluster returns what a client needs to find the leader.
func (c podCalls) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	s, err := c.all.Cluster(ctx)
	return api.ClusterStatus{Name: s.Name, Leader: s.Leader, Coordinators: s.Coordinators, Format: s.Format}, err
}

func (c podCalls) Hosts(ctx context.Context) ([]api.Host, error) { return c.all.Hosts(ctx) }

func (c podCalls) Workloads(ctx context.Context) ([]api.Workload, error) {
	all, err := c.all.Workloads(ctx)
	return slices.DeleteFunc(slices.Clone(all), isForeign), err
}

func (c podCalls) Workload(ctx context.Context, name string) (api.Workload, error) {
	if podName().MatchString(name) {
		if w, err := c.all.Workload(ctx, name); err != nil || !isForeign(w) {
			return w, err
		}
	}
	return api.Workload{}, forbidden("use " + cmp.Or(name, "all services") + ": it is limited to the containers of pods")
}

func (c podCalls) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	if err := cmp.Or(checkFields(req), c.checkNames(ctx, req.Spec.Name), checkSpec(req.Spec)); err != nil {
		return api.DoctorReport{}, err
	}
	return c.all.Examine(ctx, req)
}

func (c podCalls) Run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	if err := cmp.Or(checkFields(req), c.checkNames(ctx, req.Spec.Name), checkSpec(req.Spec), checkLabels(req.Labels)); err != nil {
		return api.Workload{}, err
	}
	return c.all.Run(ctx, req)
}

func (c podCalls) Release(ctx context.Context, name string) (api.Removal, error) {
	if err := c.checkNames(ctx, name); err != nil {
		return api.Removal{}, err
	}
	return c.all.Release(ctx, name)
}

func (c podCalls) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	set, err := req.Set.Checked()
	if err == nil {
		err = cmp.Or(checkFields(req), c.checkNames(ctx, req.Workload), c.checkNames(ctx, set.With...))
	}
	if err != nil {
		return api.Migration{}, err
	}
	return c.all.Migrate(ctx, req)
}

func (c podCalls) Migrations(ctx context.Context, name string) ([]api.Migration, error) {
	if err := c.checkNames(ctx, name); err != nil {
		return nil, err
	}
	return c.all.Migrations(ctx, name)
}

func (c podCalls) Migration(ctx context.Context, id migration.ID) (api.Migration, error) {
	m, err := c.all.Migration(ctx, id)
	if err == nil {
		err = c.checkNames(ctx, m.Workload)
	}
	if err != nil {
		return api.Migration{}, err
	}
	return m, nil
}

func (c podCalls) WatchMigration(ctx context.Context, id migration.ID, f func(api.Migration) error) error {
	if _, err := c.Migration(ctx, id); err != nil {
		return err
	}
	return c.all.WatchMigration(ctx, id, f)
}
