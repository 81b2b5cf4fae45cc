package protection

import (
	"slices"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// MayStartAfresh reports whether a recovery may start a workload on its files by itself, if its containers cannot keep their
// addresses. As for a cold move, all members of its set must allow that.
func (pr *Protector) MayStartAfresh(w record.Workload) bool {
	all := []record.Workload{w}
	pr.node.Read(func(s *record.State) { all = append(all, s.SetOf(w)...) })
	return !slices.ContainsFunc(all, func(m record.Workload) bool {
		return m.Spec.Fallback != workload.MoveCold || m.Protection != nil && m.Protection.HoldOutput
	})
}

// withFallback returns a point host's findings without those that a recovery overcomes by starting afresh. It notes that
// as a loss.
func (pr *Protector) withFallback(w record.Workload, findings []workerapi.Finding) []workerapi.Finding {
	isTaken := func(f workerapi.Finding) bool { return f.Code == errs.AddressesLost }
	i := slices.IndexFunc(findings, isTaken)
	if i < 0 || !pr.MayStartAfresh(w) {
		return findings
	}
	loss := findings[i]
	loss.Verdict, loss.Grade = workerapi.Go, workerapi.Warning
	loss.Detail = "a recovery on " + loss.Host + " starts " + w.Name + " afresh on its files, because " + loss.Detail
	loss.Mend = "one cold move gives it a subnet of its own: drover migrate " + w.Name + " --to " + loss.Host + " --mode cold"
	pr.losses.Store(w.Name, append(pr.takeLosses(w.Name), loss))
	return slices.DeleteFunc(findings, isTaken)
}
