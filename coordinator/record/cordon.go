package record

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// WhyCordoned explains why a host is cordoned (closed to new workloads), and how to lift the cordon.
func (s *State) WhyCordoned(h Host) reason.Reason {
	why := reason.New(reason.HostCordoned, "host %s is cordoned", h.Name).WithCommand("drover uncordon %s", h.Name)
	why.Since = h.CordonAt
	if h.CordonFor == ForShutdown {
		why.Text += " for its shutdown"
		return why.WithCommand("boot it; if it is not shutting down after all: drover uncordon %s", h.Name)
	}
	for _, m := range slices.Backward(s.Maintenances) {
		i := slices.IndexFunc(m.Hosts, func(o api.MaintainedHost) bool { return o.Name == h.Name })
		if i < 0 {
			continue
		}
		switch step, own := m.Hosts[i].Step, h.CordonFor != ForNothing; {
		case step == api.StepFailed && own && m.State == api.PlanFailed:
			why.Text += " because maintenance " + m.Spec.Name + " has failed there"
			return why.WithCommand("drover explain maintenance/%s", m.Spec.Name)
		case m.Ended.IsZero() && (step.Out() || step == api.StepDraining || step == api.StepWaiting && own):
			why.Text += " for maintenance " + m.Spec.Name
			return why.WithCommand("wait until it is back: drover watch %s", m.Spec.Name)
		}
	}
	return why
}

// RefuseCordoned returns an error if the host is cordoned, and so may not receive workloads.
func (s *State) RefuseCordoned(host string) error {
	if !s.Hosts[host].Cordoned {
		return nil
	}
	why := s.WhyCordoned(s.Hosts[host])
	return conflict("%s", why.Text).WithNext("%s, or choose another host", why.Command)
}
