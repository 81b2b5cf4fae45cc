package health

import (
	"cmp"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

// Summarize groups problems into checks. A mute applies until it expires, or until a problem with its code is new or worse.
func Summarize(all []api.Problem, mutes map[string]record.Mute, now time.Time) api.Health {
	byCode := map[string][]api.Problem{}
	for _, p := range all {
		byCode[p.Code] = append(byCode[p.Code], p)
	}
	h := api.Health{Status: api.HealthOK, Checks: []api.Check{}}
	for code, some := range byCode {
		slices.SortStableFunc(some, func(a, b api.Problem) int {
			return cmp.Or(trueFirst(!a.Repeats, !b.Repeats), b.Severity.Rank()-a.Severity.Rank())
		})
		check := api.Check{Code: code, Severity: some[0].Severity, Count: len(some), Problems: some}
		check.Repeated = check.Count - len(check.Faults())
		if m, ok := mutes[code]; ok && m.Holds(Extent(some, code), now) {
			check.Muted = &m.Mute
		} else if check.Severity.Rank() > h.Status.Rank() {
			h.Status = check.Severity
		}
		h.Checks = append(h.Checks, check)
	}
	slices.SortFunc(h.Checks, func(a, b api.Check) int {
		return cmp.Or(trueFirst(a.Muted == nil, b.Muted == nil), b.Severity.Rank()-a.Severity.Rank(),
			cmp.Compare(a.Code, b.Code))
	})
	return h
}

// Extent returns how bad the problems of a code are, by subject: the sum of the ranks of their severities.
func Extent(all []api.Problem, code string) map[string]int {
	extent := map[string]int{}
	for _, p := range all {
		if p.Code == code {
			extent[p.String()] += p.Severity.Rank()
		}
	}
	return extent
}

// Leaderless returns the overview of a cluster without a leader, whose fleet is unknown.
func Leaderless(s api.ClusterStatus, now time.Time) api.Overview {
	return (&Fleet{Time: now, Partial: true}).Overview(s, nil, api.OverviewQuery{})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
