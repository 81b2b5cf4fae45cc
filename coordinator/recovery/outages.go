package recovery

import (
	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// Outage describes a maintenance's work on one host, which explains why the host or its workloads are down.
type Outage struct {
	Maintenance string
	// Back says that the host is healthy again, and only its workloads have yet to start. Late says that it has not come
	// back in time, and that the maintenance has given up on it.
	Back, Late bool
}

// Outages returns the current outages by host. The outage of a late host lasts until somebody uncordons the host.
func Outages(s *record.State) map[string]Outage {
	all := map[string]Outage{}
	for _, m := range s.Maintenances {
		for _, h := range m.Hosts {
			_, has := all[h.Name]
			switch host := s.Hosts[h.Name]; {
			case m.Ended.IsZero() && h.Step.Out():
				all[h.Name] = Outage{Maintenance: m.Spec.Name}
			case has:
			case m.Ended.IsZero() && h.Step == api.StepBack:
				all[h.Name] = Outage{Maintenance: m.Spec.Name, Back: true}
			case mayBeRebooting(h) && host.Cordoned && !host.CordonAt.After(h.Since):
				all[h.Name] = Outage{Maintenance: m.Spec.Name, Late: true}
			}
		}
	}
	return all
}

// mayBeRebooting reports whether a host has got its command, and has left its wave before it was seen to be back.
func mayBeRebooting(h api.MaintainedHost) bool {
	return h.Why.Code == reason.HostNotBack || h.Why.Code == reason.HostSkipped && h.Order != "" || h.Step == api.StepWaiting && h.Ran
}

// Spares reports whether a workload is exempt from failover during its host's outage, because the files on that host
// are newer than any restore point. A lost workload with held output is not exempt: it never restarts from its files,
// and loses nothing in a recovery. The zero Outage exempts nothing.
func (o Outage) Spares(w record.Workload) bool {
	switch {
	case o.Maintenance == "", w.Protection.HoldOutput && w.Life == record.Lost:
		return false
	case o.Back:
		return w.Life == record.Lost && w.End.Restarts()
	}
	return true
}
