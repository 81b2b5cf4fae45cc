package fleet

import (
	"encoding/json"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Limits on a host's report. They matter because one reply lists the reports of all hosts or workloads.
const (
	maxFacts    = 1 << 20 // bytes, as JSON
	maxState    = 64
	maxProblems = 32
)

// bounded validates a heartbeat and returns a copy that is safe to keep. It truncates long texts, and keeps only name,
// epoch and state of workloads that the record does not know.
func bounded(hb api.Heartbeat, known func(name string) bool) (api.Heartbeat, error) {
	if err := node.ValidAddress(hb.Facts.Address); err != nil {
		return hb, err
	}
	if text, err := json.Marshal(hb.Facts); err != nil || len(text) > maxFacts {
		return hb, errs.New(errs.Invalid, "host %s reports %d bytes about itself, more than %d", hb.Facts.Name, len(text), maxFacts)
	}
	for _, kept := range hb.Facts.Points {
		if err := workload.ValidName("service", kept.Workload); err != nil {
			return hb, err
		}
	}
	hb.Facts.Tunnel.Problem = node.Short(hb.Facts.Tunnel.Problem)
	hb.Facts.Problems = boundProblems(hb.Facts.Problems)
	hb.Workloads = slices.Clone(hb.Workloads)
	for i, st := range hb.Workloads {
		if err := workload.ValidName("service", st.Name); err != nil {
			return hb, err
		}
		if len(st.State) > maxState || len(st.Migration) > node.MaxAddress {
			return hb, errs.New(errs.Invalid, "host %s reports an invalid state for %s", hb.Facts.Name, st.Name)
		}
		if !known(st.Name) {
			hb.Workloads[i] = workload.Status{Name: st.Name, Epoch: st.Epoch, State: st.State}
			continue
		}
		hb.Workloads[i].Trouble, hb.Workloads[i].Cgroup, hb.Workloads[i].Notes = node.Short(st.Trouble), node.Short(st.Cgroup), nil
		hb.Workloads[i].End, hb.Workloads[i].Last = boundEnd(st.End), boundEnd(st.Last)
		hb.Workloads[i].Jobs = nil
		for _, job := range st.Jobs[:min(len(st.Jobs), maxProblems)] {
			hb.Workloads[i].Jobs = append(hb.Workloads[i].Jobs, node.Short(job))
		}
		hb.Workloads[i].Closed = nil
		for _, c := range st.Closed[:min(len(st.Closed), maxProblems)] {
			hb.Workloads[i].Closed = append(hb.Workloads[i].Closed, workload.ClosedPort{Port: node.Short(c.Port), To: node.Short(c.To)})
		}
		if p := st.Project; p != nil {
			hb.Workloads[i].Project = &workload.Project{Name: node.Short(p.Name), Grew: p.Grew, Done: p.Done}
			hb.Workloads[i].Project.After = slices.DeleteFunc(slices.Clone(p.After[:min(len(p.After), api.MaxSet)]), func(name string) bool { return !known(name) })
		}
		if st.Points != nil {
			said := *st.Points
			said.Late, said.Failing = node.Short(said.Late), boundFailures(said.Failing)
			hb.Workloads[i].Points = &said
		}
	}
	return hb, nil
}

// Bound validates a heartbeat against the record; see bounded.
func (f *Fleet) Bound(hb api.Heartbeat) (_ api.Heartbeat, err error) {
	f.node.Read(func(s *record.State) {
		hb, err = bounded(hb, func(name string) bool { _, ok := s.Workloads[name]; return ok })
	})
	return hb, err
}

// boundProblems returns a copy with truncated texts. Any code that a host is not expected to report, such as a newer
// release's, becomes reason.RepairFailed, because views and plans act on some codes.
func boundProblems(all []reason.Reason) (out []reason.Reason) {
	known := []string{
		reason.VolumeMissing, reason.MountPending, reason.NetworkOverlaps, reason.StartFilesDiffer, reason.ServiceDown, reason.ServiceStopped,
		reason.DiskFull, reason.KeeperTooOld, reason.ServerElsewhere, reason.ArrivalFaulty,
	}
	for _, p := range all[:min(len(all), maxProblems)] {
		if !slices.Contains(known, p.Code) {
			p.Code = reason.RepairFailed
		}
		out = append(out, reason.Reason{Code: p.Code, Text: node.Short(p.Text), Since: p.Since, Command: node.Short(p.Command)})
	}
	return out
}

// boundEnd returns a copy of an end with short texts.
func boundEnd(e *workload.End) *workload.End {
	if e == nil {
		return nil
	}
	end := *e
	end.Cause, end.By, end.Detail = workload.Cause(node.Short(string(e.Cause))), node.Short(e.By), node.Short(e.Detail)
	return &end
}

// boundFailures returns a copy with truncated texts. It returns nil if there are more hosts than an order can name.
func boundFailures(all map[string]workload.Failures) (out map[string]workload.Failures) {
	if len(all) == 0 || len(all) > api.MaxCopies {
		return nil
	}
	out = map[string]workload.Failures{}
	for host, f := range all {
		out[node.Short(host)] = workload.Failures{Count: f.Count, Why: node.Short(f.Why)}
	}
	return out
}
