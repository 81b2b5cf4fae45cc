package health

import (
	"regexp"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// Reasons are made for each workload, so one fault of a set shows in all its members. They have the same fault if their
// reasons have one code, and say the same apart from members' names and numbers. A member with a cause of its own says
// something else, and stays apart.

// sharedCodes are those of workloads' faults that come from what a set has in common: its host, its protection and its
// moves. Others, such as a crash, are a member's own even if another has had the like.
var sharedCodes = []string{
	reason.PointsLate, reason.PointsApart, reason.NoHostForPoints, reason.PointsIncomplete, reason.PointsUnverified, reason.PointKeyMissing,
	reason.OffsiteLate, reason.OffsiteFailing, reason.DrillFailed, reason.FailoverBlocked, reason.LeaseAtRisk, reason.LeaseRefused,
	reason.WorkloadLost, reason.WorkloadFenced, reason.CopyLeft, reason.PointUnrestorable, reason.PointUntried,
}

// sharerOf returns the workload whose problem this is, if its set may share it, or else "".
func sharerOf(s *record.State, p api.Problem) string {
	switch {
	case p.Kind == api.KindWorkload && slices.Contains(sharedCodes, p.Code):
		return p.Name
	case p.Kind == api.KindMigration && p.Waits() && p.Code != reason.WaitsForDecision: // each move may need its own
		return s.Migrations[migration.ID(p.Name)].Workload
	}
	return ""
}

// fault identifies a fault of a set.
type fault struct {
	set, code    string
	kind         api.Kind
	severity     api.Severity
	text, advice string // see shape
}

// joinFaults marks the problems that are one fault of a set, and lets the first of them speak for all. about returns the
// workload that a problem is about, or "" if it is to stay apart.
func joinFaults(s *record.State, all []api.Problem, about func(i int) string) {
	faults := map[fault][]int{}
	for i, p := range all {
		set := s.Workloads[about(i)].SetName()
		if set != "" {
			f := fault{set, p.Code, p.Kind, p.Severity, shape(s, set, p.Text), shape(s, set, p.Command)}
			faults[f] = append(faults[f], i)
		}
	}
	for f, shared := range faults {
		first := &all[shared[0]]
		var others []string
		oneAdviceServesAll := true
		for _, i := range shared[1:] {
			if about(i) == about(shared[0]) {
				continue
			}
			all[i].Set, all[i].Repeats = f.set, true
			others = append(others, about(i))
			oneAdviceServesAll = oneAdviceServesAll && forMemberOnly(all[i].Command) == forMemberOnly(first.Command)
		}
		if len(others) == 0 {
			continue
		}
		first.Set = f.set
		first.Text += " (so also for " + node.Listed(others) + " of its set)"
		if !oneAdviceServesAll {
			first.Command += "; likewise for " + strings.Join(others, ", ")
		}
	}
}

var word = regexp.MustCompile(`[A-Za-z0-9][A-Za-z0-9-]*`)

// shape returns a text without the names of a set's members, and without numbers, times and ids.
func shape(s *record.State, set, text string) string {
	return word.ReplaceAllStringFunc(text, func(one string) string {
		_, isHost := s.Hosts[one]
		if s.Workloads[one].SetName() == set || !isHost && strings.ContainsAny(one, "0123456789") {
			return "*"
		}
		return one
	})
}

// servesSet matches the commands that act on a whole set, or show its fault, whichever member they name.
var servesSet = regexp.MustCompile(`\bdrover (abort|doctor|drill|explain|list points|migrate|protect|recover|show) \S+`)

// forMemberOnly returns advice without the commands that serve a whole set.
func forMemberOnly(advice string) string { return servesSet.ReplaceAllString(advice, "") }

// joinCauses returns the causes of an explanation, with each fault of a set once.
func joinCauses(s *record.State, causes []api.Cause) (joined []api.Cause) {
	all := make([]api.Problem, len(causes))
	for i, c := range causes {
		all[i] = api.Problem{Subject: c.Subject, Reason: c.Reason}
	}
	joinFaults(s, all, func(i int) string {
		switch all[i].Kind {
		case api.KindWorkload:
			return all[i].Name
		case api.KindMigration:
			return s.Migrations[migration.ID(all[i].Name)].Workload
		}
		return ""
	})
	for _, p := range all {
		if !p.Repeats {
			joined = append(joined, api.Cause{Subject: p.Subject, Reason: p.Reason})
		}
	}
	return joined
}
