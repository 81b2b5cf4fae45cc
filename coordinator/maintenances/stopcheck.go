package maintenances

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// CheckStop reports what would be lost if the hosts were switched off now.
func (ms *Maintenances) CheckStop(ctx context.Context, req api.StopCheck) (api.StopReport, error) {
	report := api.StopReport{Hosts: slices.Compact(slices.Sorted(slices.Values(req.Hosts)))}
	err := ms.node.CheckHosts(report.Hosts)
	if err == nil {
		err = ms.node.Fresh(ctx)
	}
	if err != nil {
		return report, err
	}
	for _, host := range report.Hosts {
		if why := ms.status.DrainedUnheard(host); why.Code != "" {
			report.Reasons = append(report.Reasons, why)
		} else if ms.fleet.Report(host).At.IsZero() {
			report.Reasons = append(report.Reasons, reason.New(reason.WaitsForHost, "host %s has not said yet what it has", host).
				WithCommand("ask again in a few seconds"))
		}
	}
	ms.node.Read(func(s *record.State) {
		out := s.HostsOut()
		for _, host := range report.Hosts {
			report.Reasons = append(report.Reasons, ms.inUse(s, host, report.Hosts)...)
			if by := out[host]; by != "" {
				report.Reasons = append(report.Reasons, reason.New(reason.HostInUse, "maintenance %s is at work on %s", by, host))
			}
			for _, name := range slices.Sorted(slices.Values(s.Owned(host))) {
				switch w := s.Workloads[name]; {
				case !w.Active() || !w.Stays():
				case w.Auto() && !w.Protection.HoldOutput: // only a maintenance holds its failover back
					report.Reasons = append(report.Reasons, reason.New(reason.HostInUse,
						"%s would be failed over when %s is down, and lose what it wrote after its last restore point", name, host).
						WithCommand("first: drover protect %s --auto=false; or let a maintenance take the host down", name))
				default:
					report.Staying = append(report.Staying, name)
				}
			}
			if !s.Hosts[host].Cordoned {
				report.Uncordoned = append(report.Uncordoned, host)
			}
		}
		for _, m := range node.Sorted(s.Migrations) {
			if !m.Phase.Final() && (slices.Contains(report.Hosts, m.Source) || slices.Contains(report.Hosts, m.Target)) {
				report.Reasons = append(report.Reasons, reason.New(reason.WaitsForMigration, "%s is moving from %s to %s", m.Workload, m.Source, m.Target).
					WithCommand("drover watch %s", m.ID))
			}
		}
	})
	if why := ms.quorum(ctx).Without(report.Hosts...); why != "" {
		report.Reasons = append(report.Reasons, reason.New(reason.NoMajority, "%s", why).
			WithCommand("stop fewer hosts at once; drover status shows the coordinators"))
	}
	report.Reasons = append(report.Reasons, ms.Networks.Depends(ctx, report.Hosts)...)
	report.Unmanaged = ms.others.Left(ctx, report.Hosts)
	for _, u := range report.Unmanaged {
		if u.Refuses && ms.status.DrainedUnheard(u.Host).Code == "" {
			report.Reasons = append(report.Reasons, u.Reason())
		}
	}
	report.OK = len(report.Reasons) == 0
	return report, nil
}

// mayRunAgain returns a reason for each service or container on a host whose end the record has without
// details, as releases before 0.3.0 have stored it. Its manager may have restarted it,
// and a drain does not move the new tree.
func (ms *Maintenances) mayRunAgain(s *record.State, host string) (all []reason.Reason) {
	for _, name := range slices.Sorted(slices.Values(s.Owned(host))) {
		said, _ := ms.fleet.Status(host, name) // only the host knows the unit of a tree that was adopted by pid
		if w := s.Workloads[name]; w.Ended() && w.End == nil && (w.Spec.Supervised() || said.Restartable) {
			all = append(all, reason.New(reason.HostInUse, "%s has ended on %s, and its manager may have started it again", name, host).
				WithCommand("%s", w.Spec.AdoptAgain()))
		}
	}
	return all
}

// inUse returns what would be lost or stand still if a host went down together with the stopping ones: its living
// workloads, a fenced tree that is its workload's last, and newest restore points that no other host has. It is the one
// definition for ok-to-stop and for maintenances.
func (ms *Maintenances) inUse(s *record.State, host string, stopping []string) (all []reason.Reason) {
	var living, points []string
	for _, name := range s.Owned(host) {
		if w := s.Workloads[name]; w.Active() && !w.Stays() {
			living = append(living, name)
		}
	}
	all = ms.mayRunAgain(s, host)
	if len(living) > 0 {
		all = append(all, reason.New(reason.HostInUse, "%s would end with %s", node.Listed(living), host).WithCommand("drover drain %s", host))
	}
	for _, name := range ms.fleet.Fenced(host) {
		if w := s.Workloads[name]; w.Life == record.Lost || w.Life == record.Starting {
			all = append(all, reason.New(reason.HostInUse, "the fenced copy of %s on %s may be its newest, and would end", name, host).
				WithCommand("drover show %s says how to continue or to recover it", name))
		}
	}
	out := s.HostsOut()
	stays := func(other string) bool {
		return !slices.Contains(stopping, other) && out[other] == "" && !ms.fleet.Silent(other, time.Now())
	}
	for _, kept := range ms.fleet.Report(host).Facts.Points {
		w := s.Workloads[kept.Workload]
		wanted := w.Explains(host, kept) && (w.Protection != nil || w.Life == record.Lost || ms.fleet.Silent(w.Owner, time.Now()))
		replaces := func(other string) bool { return stays(other) && (kept.Damage != "" || !ms.isDamagedOn(other, w.Name)) }
		if newest := ms.fleet.NewestPoint(w); wanted && newest != nil && !slices.ContainsFunc(newest.Hosts, replaces) {
			points = append(points, w.Name)
		}
	}
	if len(points) > 0 {
		next := "drover drain " + host + " moves them, if another host can keep them"
		if why := reason.Find(ms.status.Points.HostReasons(s.Hosts[host]), reason.PointsStay); why.Code != "" {
			next = why.Text + "; uncordon a host, let one join, or allow more: drover protect " + points[0] + " --to anywhere" +
				"; with no third host, do without points meanwhile: drover unprotect " + points[0]
		}
		all = append(all, reason.New(reason.HostInUse, "%s keeps restore points of %s, and no host that stays has the newest", host, node.Listed(points)).
			WithCommand("%s", next))
	}
	return all
}

// isDamagedOn reports whether a host's newest restore point of a workload is known to be damaged.
func (ms *Maintenances) isDamagedOn(host, name string) bool {
	for _, kept := range ms.fleet.Report(host).Facts.Points {
		if kept.Workload == name {
			return kept.Damage != ""
		}
	}
	return false
}
