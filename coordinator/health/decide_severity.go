package health

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// severities lists the exceptions to the default, by which a wait is ok and any other reason is a warning.
var severities = map[string]struct {
	is    api.Severity
	after time.Duration // it is ok until it has lasted so long, and while it has a known end
}{
	reason.WorkloadLost:      {is: api.HealthError},
	reason.WorkloadCrashed:   {is: api.HealthError},
	reason.VolumeMissing:     {is: api.HealthError},
	reason.ServerElsewhere:   {is: api.HealthError},
	reason.ArrivalFaulty:     {is: api.HealthError},
	reason.ServiceDown:       {is: api.HealthError},
	reason.WaitsForRestart:   {api.HealthWarning, time.Minute},
	reason.FailoverBlocked:   {is: api.HealthError},
	reason.DiskFull:          {is: api.HealthError},
	reason.PointDamaged:      {is: api.HealthError},
	reason.PointKeyMissing:   {is: api.HealthError},
	reason.PointUnrestorable: {is: api.HealthError},
	reason.OlderDamaged:      {is: api.HealthWarning},
	reason.PointsUnverified:  {is: api.HealthWarning},
	reason.OutputBlocked:     {is: api.HealthError},
	reason.WorkloadFenced:    {is: api.HealthError},
	reason.HostSilent:        {is: api.HealthError}, // see hostProblems
	reason.HostDoubled:       {is: api.HealthError},
	reason.HoldBroken:        {is: api.HealthError},
	reason.RecordBehind:      {is: api.HealthError},
	reason.NoMajority:        {is: api.HealthError},
	reason.WaitsForLeader:    {is: api.HealthError},
	reason.WaitsForDecision:  {is: api.HealthError},
	reason.WaitsForProof:     {api.HealthError, 10 * time.Second},

	reason.CopyLeft: {api.HealthWarning, time.Second}, // one that somebody has asked for has no Since

	reason.WaitsForMajority: {is: api.HealthWarning},
	reason.WaitsForHost:     {api.HealthWarning, time.Minute},
	reason.WaitsToRetry:     {api.HealthWarning, time.Minute},
	reason.WaitsForMemory:   {api.HealthWarning, 10 * time.Minute},
	reason.WaitsForFiles:    {api.HealthWarning, 10 * time.Minute},
	reason.WaitsForPoints:   {api.HealthWarning, 10 * time.Minute},
	reason.WaitsForMembers:  {api.HealthWarning, 10 * time.Minute},
}

// harmless lists the codes that describe a deliberate choice or a past event.
var harmless = []string{
	reason.HostCordoned, reason.HostSkipped, reason.PlanPaused, reason.PlanCancelled, reason.PlanStopped,
	reason.AskedFor, reason.WorkloadExited, reason.WorkloadStopped, reason.MoveRefused,
	reason.BandwidthLimited, reason.WorkloadThrottled, reason.BlackoutTooLong, reason.PointsStay,
}

// SeverityOf returns how bad a reason is at a time.
func SeverityOf(r reason.Reason, now time.Time) api.Severity {
	rule, listed := severities[r.Code]
	switch {
	case !listed && (r.Waits() || slices.Contains(harmless, r.Code)):
		return api.HealthOK
	case !listed:
		return api.HealthWarning
	case rule.after > 0 && (r.Since.IsZero() || now.Sub(r.Since) < rule.after || r.Until.After(now)):
		return api.HealthOK
	}
	return rule.is
}

// problems returns those of a subject's reasons that are not ok.
func problems(kind api.Kind, name string, reasons []reason.Reason, now time.Time) (all []api.Problem) {
	for _, r := range reasons {
		if is := SeverityOf(r, now); is != api.HealthOK {
			all = append(all, api.Problem{Subject: api.Subject{Kind: kind, Name: name}, Severity: is, Reason: r})
		}
	}
	return all
}

// ofHost reports whether a workload's or a plan's reason only repeats that of a host. A dead host is one problem.
func ofHost(r reason.Reason) bool { return r.Code == reason.HostSilent || r.Code == reason.HostDoubled }

// hostProblems returns the problems of a host. Silence is only a warning if no workload is there, and no problem if
// drover has emptied the host so that it can go down.
func hostProblems(h api.HostRow, mayBeDown bool, now time.Time) (all []api.Problem) {
	for _, p := range problems(api.KindHost, h.Name, h.Reasons, now) {
		if p.Code == reason.HostSilent && h.Workloads == 0 {
			if mayBeDown {
				continue
			}
			p.Severity = api.HealthWarning
		}
		all = append(all, p)
	}
	return all
}

// clusterProblems returns the problems of the coordinators, of each and of all together.
func clusterProblems(s api.ClusterStatus, now time.Time) (all []api.Problem) {
	for _, c := range s.Coordinators {
		all = append(all, problems(api.KindCoordinator, c.Name, c.Reasons, now)...)
	}
	rest := slices.DeleteFunc(slices.Clone(s.Reasons), func(r reason.Reason) bool {
		return ofHost(r) || r.Code == reason.WorkloadLost ||
			slices.ContainsFunc(all, func(p api.Problem) bool { return p.Text == r.Text })
	})
	return append(problems(api.KindCluster, s.Name, rest, now), all...)
}
