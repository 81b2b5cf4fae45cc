package maintenances

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/plans"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	maintenanceTick = 500 * time.Millisecond
	orderWithin     = 5 * time.Second // for a host's answer
	ordersAtOnce    = 32
)

// Run executes the maintenances' decisions until ctx is done. It handles them one at a time, so that each
// sees which coordinators' machines the others are taking down.
func (ms *Maintenances) Run(ctx context.Context) {
	ctx = link.WithPeer(ctx, pki.Coordinator(ms.node.Name))
	defer ms.restarts.work.Wait()
	answers := map[string]map[string]Answer{} // by maintenance and host
	for {
		changed, tick := ms.node.Changed(), (<-chan time.Time)(nil)
		for _, m := range ms.node.Maintenances() {
			if name := m.Spec.Name; m.Ended.IsZero() {
				answers[name] = ms.advanceMaintenance(ctx, name, answers[name])
				changed, tick = nil, time.After(maintenanceTick)
			} else {
				delete(answers, name)
				ms.waits.Delete(name)
			}
		}
		ms.status.SetUpcomingDrains(ms.node.Maintenances())
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick:
		}
	}
}

// advanceMaintenance decides and acts until the record needs no further change. Then it gives the hosts their orders,
// and returns their answers.
func (ms *Maintenances) advanceMaintenance(
	ctx context.Context, name string, answers map[string]Answer,
) map[string]Answer {
	for {
		q := ms.quorum(ctx) // first: it may take seconds
		m, err := api.FindMaintenance(ms.node.Maintenances(), name)
		if err != nil || !m.Ended.IsZero() {
			return nil
		}
		if why := orphaned(ms.node, m); why.Code != "" && m.State == api.PlanRunning {
			ms.node.Log.Warn("pausing a former admin's maintenance", "maintenance", name, "by", m.By)
			if _, err := ms.SteerMaintenance(ctx, name, api.SteerPause); err != nil {
				return answers
			}
			continue
		}
		ms.status.SetUpcomingDrains(ms.node.Maintenances())
		facts := ms.maintenanceFacts(m)
		facts.Quorum, facts.Answers = q, answers
		ms.noteUnmanaged(ctx, m, facts)
		ms.noteTraffic(ctx, m, facts)
		ms.noteDown(m, facts)
		d := ms.finish(ctx, m, facts, next(m, facts))
		if err = ms.recordDecision(ctx, m, d); err != nil {
			d.Waits = append(d.Waits, reason.Reason{Code: reason.WaitsToRetry, Text: err.Error(), Command: errs.NextOf(err)})
		}
		ms.waits.Store(name, waitsAt{m.Version, d.Waits})
		switch {
		case err != nil:
			return answers
		case d.Step == nil:
			return ms.giveOrders(ctx, d.Orders)
		}
	}
}

func (ms *Maintenances) maintenanceFacts(m api.Maintenance) Facts {
	f := Facts{Now: time.Now().UTC(), Hosts: map[string]Host{}, Owners: map[string]string{}, Down: map[string][]Down{}}
	ms.node.Read(func(s *record.State) {
		f.Plan, f.Staying = s.Plans[m.Plan], stayingOf(s, m)
		for name, h := range s.Hosts {
			said := ms.fleet.Report(name)
			host := Host{Cordoned: h.Cordoned, CordonFor: h.CordonFor, Heard: said.At, Unfit: node.Short(said.Facts.Engine.Unfit)}
			if !ms.fleet.Silent(name, f.Now) {
				host.Boot = ms.fleet.Boot(name)
			}
			f.Hosts[name] = host
		}
		var wave []string
		for _, h := range m.Hosts {
			if h.Step == api.StepDraining {
				wave = append(wave, h.Name)
			}
		}
		for _, h := range m.Hosts {
			for _, name := range h.Moved {
				if w := s.Workloads[name]; w.Active() {
					f.Owners[name] = w.Owner
				}
			}
			if host, ok := f.Hosts[h.Name]; ok && h.Step == api.StepDraining && record.PlanEnded(f.Plan.State) {
				if host.InUse = s.InUse(h.Name); host.InUse == "" {
					if why := ms.inUse(s, h.Name, wave); len(why) > 0 {
						host.InUse = why[0].Text + " (" + why[0].Command + ")"
					}
				}
				f.Hosts[h.Name] = host
			}
		}
	})
	f.Midway = m.Spec.Window != "" && f.Plan.State == api.PlanRunning && ms.plans.Midway(f.Plan)
	return f
}

// recordDecision applies a decision to the record.
func (ms *Maintenances) recordDecision(ctx context.Context, m api.Maintenance, d Decision) error {
	if d.CancelPlan {
		if _, err := ms.plans.SteerPlan(ctx, m.Plan, api.PlanCancelled); err != nil {
			return err
		}
	}
	if d.Step == nil {
		return nil
	}
	if d.Begin != nil {
		p, err := plans.NewPlan(*d.Begin, time.Now().UTC())
		if err != nil {
			return err
		}
		d.Step.Plan = &p
	}
	_, err := ms.node.Propose(ctx, "maintenance:"+m.Spec.Name, *d.Step)
	return err
}

// giveOrders returns the hosts' answers, by host. A coordinator that cannot prove that it leads gives no order.
func (ms *Maintenances) giveOrders(
	ctx context.Context, orders map[string]workerapi.CommandOrder,
) map[string]Answer {
	if len(orders) == 0 || ms.node.Fresh(ctx) != nil {
		return nil
	}
	answers := map[string]Answer{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for host, order := range orders {
		asking.Go(func() {
			st, err := ms.giveOrder(ctx, host, order)
			st.Phase, st.Output, st.Log = workerapi.CommandPhase(node.Short(string(st.Phase))), node.Short(st.Output), node.Short(st.Log)
			answer := Answer{Order: order.ID, CommandState: st}
			if err != nil {
				if answer.Error = node.Short(err.Error()); node.Unsure(err) {
					answer.Error = "its worker does not answer, as in a reboot"
				}
			}
			mu.Lock()
			defer mu.Unlock()
			answers[host] = answer
		})
	}
	asking.Wait()
	return answers
}

func (ms *Maintenances) giveOrder(
	ctx context.Context, host string, order workerapi.CommandOrder,
) (workerapi.CommandState, error) {
	w, err := ms.fleet.Awake(host)
	if err != nil {
		return workerapi.CommandState{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, orderWithin)
	defer cancel()
	return w.Command(ctx, order)
}
