package coordinator

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/maintain"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/pki"
	"drover/internal/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	maintenanceTick = 500 * time.Millisecond
	orderWithin     = 5 * time.Second // for a host's answer
	ordersAtOnce    = 32
)

// runMaintenances executes the maintenances' decisions until ctx is done. It handles them one at a time, so that each
// sees which coordinators' machines the others are taking down.
func (c *Coordinator) runMaintenances(ctx context.Context, l *lead) {
	ctx = link.WithPeer(ctx, pki.Coordinator(c.cfg.Name))
	answers := map[string]map[string]maintain.Answer{} // by maintenance and host
	for {
		changed, tick := c.node.Changed(), (<-chan time.Time)(nil)
		for _, m := range c.maintenanceRecords() {
			if name := m.Spec.Name; m.Ended.IsZero() {
				answers[name] = c.advanceMaintenance(ctx, l, name, answers[name])
				changed, tick = nil, time.After(maintenanceTick)
			} else {
				delete(answers, name)
				l.maintenanceWaits.Delete(name)
			}
		}
		l.foresee(c.maintenanceRecords())
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick:
		}
	}
}

// foresee tells placement which hosts the maintenances will drain.
func (l *lead) foresee(all []api.Maintenance) { l.drainsNext.Store(maintain.DrainsNext(all)) }

// waveOf returns api.Host.DrainsNext of a host.
func (l *lead) waveOf(host string) int {
	next, _ := l.drainsNext.Load().(map[string]int)
	return next[host]
}

// advanceMaintenance decides and acts until the record stays as it is. Then it gives the hosts their orders, and returns
// their answers.
func (c *Coordinator) advanceMaintenance(
	ctx context.Context, l *lead, name string, answers map[string]maintain.Answer,
) map[string]maintain.Answer {
	for {
		q := c.quorum(ctx, l) // first: it may take seconds
		m, err := api.FindMaintenance(c.maintenanceRecords(), name)
		if err != nil || !m.Ended.IsZero() {
			return nil
		}
		if why := orphaned(c.node, m); why.Code != "" && m.State == api.PlanRunning {
			c.log.Warn("pausing a former admin's maintenance", "maintenance", name, "by", m.By)
			if _, err := c.SteerMaintenance(ctx, name, api.SteerPause); err != nil {
				return answers
			}
			continue
		}
		l.foresee(c.maintenanceRecords())
		facts := c.maintenanceFacts(l, m)
		facts.Quorum, facts.Answers = q, answers
		d := maintain.Next(m, facts)
		if err = c.recordDecision(ctx, m, d); err != nil {
			d.Waits = append(d.Waits, reason.Reason{Code: reason.WaitsToRetry, Text: err.Error(), Command: errs.NextOf(err)})
		}
		l.maintenanceWaits.Store(name, waitsAt{m.Version, d.Waits})
		switch {
		case err != nil:
			return answers
		case d.Step == nil:
			return c.giveOrders(ctx, l, d.Orders)
		}
	}
}

func (c *Coordinator) maintenanceFacts(l *lead, m api.Maintenance) maintain.Facts {
	f := maintain.Facts{Now: time.Now().UTC(), Hosts: map[string]maintain.Host{}, Owners: map[string]string{}}
	c.node.Read(func(s *record.State) {
		f.Plan = s.Plans[m.Plan]
		for name, h := range s.Hosts {
			said := l.presence.of(name)
			host := maintain.Host{Cordoned: h.Cordoned, CordonFor: h.CordonFor, Heard: said.At, Unfit: short(said.Facts.Engine.Unfit)}
			if !l.presence.silent(name, f.Now) {
				host.Boot = l.presence.boot(name)
			}
			f.Hosts[name] = host
		}
		for _, h := range m.Hosts {
			for _, name := range h.Moved {
				if w := s.Workloads[name]; !w.Ended() {
					f.Owners[name] = w.Owner
				}
			}
			if host, ok := f.Hosts[h.Name]; ok && h.Step == api.StepDraining && record.PlanEnded(f.Plan.State) {
				host.InUse = s.InUse(h.Name)
				f.Hosts[h.Name] = host
			}
		}
	})
	return f
}

// recordDecision makes a decision's changes of the record.
func (c *Coordinator) recordDecision(ctx context.Context, m api.Maintenance, d maintain.Decision) error {
	if d.CancelPlan {
		if _, err := c.SteerPlan(ctx, m.Plan, api.PlanCancelled); err != nil {
			return err
		}
	}
	if d.Step == nil {
		return nil
	}
	if d.Begin != nil {
		p, err := plan.New(*d.Begin, time.Now().UTC())
		if err != nil {
			return err
		}
		d.Step.Plan = &p
	}
	_, err := c.node.Propose(ctx, "maintenance:"+m.Spec.Name, *d.Step)
	return err
}

// giveOrders returns the hosts' answers, by host. A coordinator that cannot prove that it leads gives no order.
func (c *Coordinator) giveOrders(
	ctx context.Context, l *lead, orders map[string]workerapi.CommandOrder,
) map[string]maintain.Answer {
	if len(orders) == 0 || c.node.Fresh(ctx) != nil {
		return nil
	}
	answers := map[string]maintain.Answer{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for host, order := range orders {
		asking.Go(func() {
			st, err := c.giveOrder(ctx, l, host, order)
			st.Phase, st.Output, st.Log = workerapi.CommandPhase(short(string(st.Phase))), short(st.Output), short(st.Log)
			answer := maintain.Answer{Order: order.ID, CommandState: st}
			if err != nil {
				if answer.Error = short(err.Error()); unsure(err) {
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

func (c *Coordinator) giveOrder(
	ctx context.Context, l *lead, host string, order workerapi.CommandOrder,
) (workerapi.CommandState, error) {
	w, err := c.awake(l, host)
	if err != nil {
		return workerapi.CommandState{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, orderWithin)
	defer cancel()
	return w.Command(ctx, order)
}
