package coordinator

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/maintain"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// Maintain checks that every host could be maintained, and records the maintenance. The leader's loop begins it.
func (c *Coordinator) Maintain(ctx context.Context, spec api.MaintenanceSpec, dryRun bool) (api.Maintenance, error) {
	l, err := c.leading()
	if err != nil {
		return api.Maintenance{}, err
	}
	if err := spec.Check(); err != nil {
		return api.Maintenance{}, err
	}
	if spec.Name == "" {
		spec.Name = nextMaintenanceName(c.maintenanceRecords())
	}
	put := record.MaintenancePut{Spec: spec}
	var all []api.Maintenance
	if c.node.Read(func(s *record.State) { all, err = put.Outcome(s) }); err != nil {
		return api.Maintenance{}, err
	}
	q := c.quorum(ctx, l).AllUp()
	if err := c.maintainable(ctx, l, spec, q); err != nil {
		return api.Maintenance{}, err
	}
	forecast := maintain.Forecast(all[len(all)-1], q)
	if c.node.Read(func(s *record.State) { err = l.drainable(s, forecast) }); err != nil {
		return api.Maintenance{}, err
	}
	if dryRun {
		return forecast, nil
	}
	if _, err := c.node.Propose(ctx, by(ctx), put); err != nil {
		return api.Maintenance{}, err
	}
	c.log.Warn("a maintenance will run a command as root", "maintenance", spec.Name, "by", by(ctx),
		"hosts", listed(spec.Hosts), "command", spec.Command)
	return c.maintenance(ctx, spec.Name)
}

func nextMaintenanceName(all []api.Maintenance) string {
	const prefix = "maint-"
	var last uint64
	for _, m := range all {
		if n, err := strconv.ParseUint(strings.TrimPrefix(m.Spec.Name, prefix), 10, 32); err == nil {
			last = max(last, n)
		}
	}
	return prefix + strconv.FormatUint(last+1, 10)
}

// maintainable refuses a maintenance that is known to stop or to wait for ever.
func (c *Coordinator) maintainable(ctx context.Context, l *lead, spec api.MaintenanceSpec, q maintain.Quorum) error {
	first := api.DrainRequest{Host: spec.Hosts[0], MaxParallel: spec.MaxParallel, Options: spec.Options}
	if err := plan.Validate(plan.Drain(first)); err != nil {
		return err
	}
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(ordersAtOnce)
	for _, host := range spec.Hosts {
		asking.Go(func() error {
			if why := q.Without(host); why != "" {
				return errs.New(errs.Refused, "%s cannot be maintained: %s", host, why).
					WithNext("run three coordinators on three machines; or leave it out, and do it by hand: drover drain %s", host)
			}
			if _, err := c.giveOrder(ctx, l, host, workerapi.CommandOrder{Check: true}); err != nil {
				return errs.New(errs.KindOf(err), "%s cannot be maintained: %w", host, err)
			}
			return nil
		})
	}
	return asking.Wait()
}

// drainable refuses a maintenance whose drains are known to leave something behind.
func (l *lead) drainable(s *record.State, forecast api.Maintenance) error {
	oneWave, living := len(forecast.Hosts) == len(s.Hosts), false
	for _, h := range forecast.Hosts {
		if again := l.mayRunAgain(s, h.Name); len(again) > 0 {
			return errs.New(errs.Refused, "%s cannot be maintained: %s", h.Name, again[0].Text).WithNext("%s", again[0].Command)
		}
		oneWave = oneWave && h.Wave == forecast.Hosts[0].Wave
		living = living || slices.ContainsFunc(s.Owned(h.Name), func(name string) bool { return !s.Workloads[name].Ended() })
	}
	if oneWave && living {
		return errs.New(errs.Refused, "all hosts would be in one wave, and their workloads have nowhere to go").
			WithNext("give a smaller --by, or add a host")
	}
	return nil
}

// awaitEnd gives the leader's loop a moment to end a cancelled maintenance, so that the next can have its hosts.
func (c *Coordinator) awaitEnd(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 3*maintenanceTick)
	defer cancel()
	_ = c.WatchMaintenance(ctx, name, func(api.Maintenance) error { return nil }) // a command that runs takes longer
}

// SteerMaintenance pauses, resumes or cancels a maintenance, and the plan that it has under way.
func (c *Coordinator) SteerMaintenance(ctx context.Context, name string, how api.Steering) (api.Maintenance, error) {
	for {
		m, err := c.maintenance(ctx, name)
		if err != nil {
			return m, err
		}
		step, err := maintain.Steer(m, how, time.Now().UTC())
		if err != nil {
			return m, err
		}
		if step != nil {
			if step.State == api.PlanRunning && stillEntitled(c.node, m.By, api.NeedAdmin) != nil {
				step.By = by(ctx)
			}
			if _, err := c.node.Propose(ctx, by(ctx), *step); err != nil && errs.KindOf(err) == errs.Conflict {
				continue // the leader's loop was first
			} else if err != nil {
				return m, err
			}
			m.State = step.State
		}
		if _, err := c.SteerPlan(ctx, m.Plan, m.State); err != nil && unsure(err) { // else it has no plan to steer
			return m, err
		}
		if how == api.SteerCancel {
			c.awaitEnd(ctx, name)
		}
		return c.maintenance(ctx, name)
	}
}

// Maintenances lists the maintenances with what each waits for.
func (c *Coordinator) Maintenances(ctx context.Context) ([]api.Maintenance, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	out := []api.Maintenance{}
	for _, m := range c.maintenanceRecords() {
		if found, ok := l.maintenanceWaits.Load(m.Spec.Name); ok && found.(waitsAt).version == m.Version {
			m.Reasons = found.(waitsAt).reasons
		}
		if why := orphaned(c.node, m); why.Code != "" && m.State == api.PlanPaused {
			samePause := func(r reason.Reason) bool { return r.Code == why.Code }
			m.Reasons = append(slices.DeleteFunc(slices.Clone(m.Reasons), samePause), why)
		}
		if p, ok := link.PeerFrom(ctx); ok && !api.NeedOperator.Admits(p) { // both may hold secrets
			m.Spec.Command, m.Hosts = "", slices.Clone(m.Hosts)
			for i := range m.Hosts {
				m.Hosts[i].Command.Output = ""
			}
		}
		out = append(out, m)
	}
	return out, nil
}

// waitsAt is what a maintenance waited for at one version.
type waitsAt struct {
	version uint64
	reasons []reason.Reason
}

// WatchMaintenance calls f with every change of a maintenance until it has ended.
func (c *Coordinator) WatchMaintenance(ctx context.Context, name string, f func(api.Maintenance) error) error {
	signals := func(*lead) (<-chan struct{}, <-chan struct{}) {
		tick := make(chan struct{}) // what it waits for changes without the record
		time.AfterFunc(maintenanceTick, func() { close(tick) })
		return c.node.Changed(), tick
	}
	return watch(ctx, c, signals, func() (api.Maintenance, bool, error) {
		m, err := c.maintenance(ctx, name)
		return m, !m.Ended.IsZero(), err
	}, f)
}

func (c *Coordinator) maintenance(ctx context.Context, name string) (api.Maintenance, error) {
	all, err := c.Maintenances(ctx)
	if err != nil {
		return api.Maintenance{}, err
	}
	return api.FindMaintenance(all, name)
}

func (c *Coordinator) maintenanceRecords() (all []api.Maintenance) {
	c.node.Read(func(s *record.State) { all = s.Maintenances })
	return all
}
