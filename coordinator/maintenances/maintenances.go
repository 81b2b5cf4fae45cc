package maintenances

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/discovery"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/plans"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// Maintenances is a leader's maintenances.
type Maintenances struct {
	Networks Networks // set before the first call
	// OwnCopies warns of the workloads' units that hosts would start at boot. It may be nil.
	OwnCopies func(ctx context.Context, hosts []string) []api.Warning

	node    *node.Node
	members *members.Members
	fleet   *fleet.Fleet
	status  *status.Status
	plans   *plans.Plans
	others  *discovery.Discovery

	lifecycle Restarter
	restarts  restarts

	waits sync.Map // a waitsAt by the maintenance's name
}

// New returns the Maintenances for a new leadership term.
func New(n *node.Node, mb *members.Members, f *fleet.Fleet, v *status.Status, ps *plans.Plans, d *discovery.Discovery, r Restarter) *Maintenances {
	v.SetUpcomingDrains(n.Maintenances())
	return &Maintenances{node: n, members: mb, fleet: f, status: v, plans: ps, others: d, lifecycle: r}
}

// Maintain checks that every host could be maintained, and records the maintenance. The leader's loop begins it.
func (ms *Maintenances) Maintain(ctx context.Context, spec api.MaintenanceSpec, dryRun bool) (api.Maintenance, error) {
	if err := spec.Check(); err != nil {
		return api.Maintenance{}, err
	}
	if spec.Name == "" {
		spec.Name = nextMaintenanceName(ms.node.Maintenances())
	}
	put := record.MaintenancePut{Spec: spec}
	var all []api.Maintenance
	var err error
	if ms.node.Read(func(s *record.State) { all, err = put.Outcome(s) }); err != nil {
		return api.Maintenance{}, err
	}
	q := ms.quorum(ctx).AllUp()
	if err := ms.maintainable(ctx, spec, q); err != nil {
		return api.Maintenance{}, err
	}
	forecast := all[len(all)-1]
	var staying Staying
	ms.node.Read(func(s *record.State) { staying = stayingOf(s, forecast) })
	forecast = Forecast(forecast, q, staying)
	if ms.node.Read(func(s *record.State) { err = ms.drainable(s, forecast) }); err != nil {
		return api.Maintenance{}, err
	}
	forecast.Unmanaged = ms.others.Left(ctx, spec.Hosts)
	if err := api.RefuseUnmanaged(forecast.Unmanaged); err != nil {
		return api.Maintenance{}, err
	}
	if dryRun {
		return ms.rehearse(ctx, forecast)
	}
	if err := ms.refuseOwnCopies(ctx, spec.Hosts); err != nil {
		return api.Maintenance{}, err
	}
	if err := ms.node.Record(ctx, put); err != nil {
		return api.Maintenance{}, err
	}
	ms.node.Log.Warn("a maintenance will run a command as root", "maintenance", spec.Name, "by", node.By(ctx),
		"hosts", node.Listed(spec.Hosts), "command", spec.Command)
	m, err := ms.Maintenance(ctx, spec.Name)
	m.Unmanaged = forecast.Unmanaged
	return m, err
}

// refuseOwnCopies fails if one of the hosts would start a second copy of another host's workload when it boots.
func (ms *Maintenances) refuseOwnCopies(ctx context.Context, hosts []string) error {
	if ms.OwnCopies == nil {
		return nil
	}
	if all := ms.OwnCopies(ctx, hosts); len(all) > 0 {
		return errs.New(errs.Refused, "%s", all[0].Detail).WithNext("%s", all[0].Mend)
	}
	return nil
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

// maintainable refuses a maintenance that would certainly fail or wait for ever.
func (ms *Maintenances) maintainable(ctx context.Context, spec api.MaintenanceSpec, q Quorum) error {
	first := api.DrainRequest{Host: spec.Hosts[0], MaxParallel: spec.MaxParallel, Options: spec.Options}
	if err := plans.Validate(plans.Drain(first)); err != nil {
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
			if _, err := ms.giveOrder(ctx, host, workerapi.CommandOrder{Check: true}); err != nil {
				return errs.New(errs.KindOf(err), "%s cannot be maintained: %w", host, err)
			}
			return nil
		})
	}
	return asking.Wait()
}

// drainable refuses a maintenance whose drains are known to leave something behind.
func (ms *Maintenances) drainable(s *record.State, forecast api.Maintenance) error {
	oneWave, living := len(forecast.Hosts) == len(s.Hosts), false
	for _, h := range forecast.Hosts {
		if again := ms.mayRunAgain(s, h.Name); len(again) > 0 {
			return errs.New(errs.Refused, "%s cannot be maintained: %s", h.Name, again[0].Text).WithNext("%s", again[0].Command)
		}
		oneWave = oneWave && h.Wave == forecast.Hosts[0].Wave
		living = living || slices.ContainsFunc(s.Owned(h.Name), func(name string) bool { return s.Workloads[name].Active() })
	}
	if oneWave && living {
		return errs.New(errs.Refused, "all hosts would be in one wave, and their services have nowhere to go").
			WithNext("give a smaller --by, or add a host")
	}
	return nil
}

// awaitEnd gives the leader's loop a moment to end a cancelled maintenance, so that the next can have its hosts.
func (ms *Maintenances) awaitEnd(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 3*maintenanceTick)
	defer cancel()
	_ = ms.WatchMaintenance(ctx, name, func(api.Maintenance) error { return nil }) // may time out if a command is still running
}

// SteerMaintenance pauses, resumes or cancels a maintenance, and the plan that it has under way.
func (ms *Maintenances) SteerMaintenance(ctx context.Context, name string, how api.Steering) (api.Maintenance, error) {
	for {
		m, err := ms.Maintenance(ctx, name)
		if err != nil {
			return m, err
		}
		step, err := Steer(m, how, time.Now().UTC())
		if err != nil {
			return m, err
		}
		if step != nil {
			if step.State == api.PlanRunning && node.StillEntitled(ms.node, m.By, api.NeedAdmin) != nil {
				step.By = node.By(ctx)
			}
			if err := ms.node.Record(ctx, *step); err != nil && errs.KindOf(err) == errs.Conflict {
				continue // the leader's loop was first
			} else if err != nil {
				return m, err
			}
			m.State = step.State
		}
		if _, err := ms.plans.SteerPlan(ctx, m.Plan, m.State); err != nil && node.Unsure(err) { // else it has no plan to steer
			return m, err
		}
		if how == api.SteerCancel {
			ms.awaitEnd(ctx, name)
		}
		return ms.Maintenance(ctx, name)
	}
}

// Maintenances lists the maintenances with what each waits for.
func (ms *Maintenances) Maintenances(ctx context.Context) ([]api.Maintenance, error) {
	out := []api.Maintenance{}
	for _, m := range ms.node.Maintenances() {
		if found, ok := ms.waits.Load(m.Spec.Name); ok && found.(waitsAt).version == m.Version {
			m.Reasons = found.(waitsAt).reasons
		}
		if why := orphaned(ms.node, m); why.Code != "" && m.State == api.PlanPaused {
			samePause := func(r reason.Reason) bool { return r.Code == why.Code }
			m.Reasons = append(slices.DeleteFunc(slices.Clone(m.Reasons), samePause), why)
		}
		if m.State == api.PlanCancelled { // it cannot be resumed
			m.Hosts = slices.Clone(m.Hosts)
			for i, h := range m.Hosts {
				if h.Step == api.StepFailed {
					m.Hosts[i].Why.Command = "drover explain host/" + h.Name
				}
			}
		}
		if p, ok := link.PeerFrom(ctx); ok && !api.NeedOperator.Admits(p) { // both may hold secrets
			m.Spec.Command, m.Hosts = "", slices.Clone(m.Hosts)
			for i := range m.Hosts {
				m.Hosts[i].Command.Output = ""
			}
		}
		ms.node.Read(func(s *record.State) {
			if m.Warnings = s.MaintenanceWarnings(m); record.PlanEnded(m.State) {
				m.Moves = s.MaintenanceMoves(m)
			}
		})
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
func (ms *Maintenances) WatchMaintenance(ctx context.Context, name string, f func(api.Maintenance) error) error {
	signals := func() (<-chan struct{}, <-chan struct{}) {
		tick := make(chan struct{}) // the wait reasons can change without a change of the record
		time.AfterFunc(maintenanceTick, func() { close(tick) })
		return ms.node.Changed(), tick
	}
	return status.Watch(ctx, ms.status, signals, func() (api.Maintenance, bool, error) {
		m, err := ms.Maintenance(ctx, name)
		return m, !m.Ended.IsZero(), err
	}, f)
}

// Maintenance returns the named maintenance.
func (ms *Maintenances) Maintenance(ctx context.Context, name string) (api.Maintenance, error) {
	all, err := ms.Maintenances(ctx)
	if err != nil {
		return api.Maintenance{}, err
	}
	return api.FindMaintenance(all, name)
}

// orphaned returns a reason to pause a maintenance whose author is no longer an admin, if it still has hosts to run the
// command on. Otherwise it returns the zero Reason.
func orphaned(r node.RecordReader, m api.Maintenance) reason.Reason {
	ahead := func(h api.MaintainedHost) bool { return h.Step == api.StepWaiting || h.Step == api.StepDraining }
	err := node.StillEntitled(r, m.By, api.NeedAdmin)
	if err == nil || !slices.ContainsFunc(m.Hosts, ahead) {
		return reason.Reason{}
	}
	return reason.New(reason.PlanPaused, "it is paused: %v", err).
		WithCommand("read its command with drover show maintenance/%s; then drover maintenance resume %[1]s", m.Spec.Name)
}
