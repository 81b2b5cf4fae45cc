package status

import (
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// The files set*.go have the pure decisions about a set as a whole: the order of its members, and whether all are
// protected.

// PartlyProtected returns a problem for each set of which a recovery, or an automatic one, would bring back only some of
// the living members.
func PartlyProtected(s *record.State) (all []api.Problem) {
	for _, set := range s.Sets() {
		living := set.Living()
		what := "protected"
		have, lack := split(living, func(w record.Workload) bool { return w.Protection != nil })
		if len(lack) == 0 {
			what = "recovered automatically"
			have, lack = split(living, record.Workload.Auto)
		}
		if len(have) > 0 && len(lack) > 0 {
			all = append(all, api.Problem{
				Subject: api.Subject{Kind: api.KindWorkload, Name: have[0]}, Severity: api.HealthWarning,
				Reason: reason.New(reason.SetUnprotected, "set %s is %s only in part: %s, but not %s", set.Name, what, strings.Join(have, ", "), strings.Join(lack, ", ")).
					WithCommand("drover protect %s", have[0]),
			})
		}
	}
	return all
}

// split returns the names of the members that pass a test, and of the others.
func split(members []record.Workload, test func(record.Workload) bool) (pass, fail []string) {
	for _, w := range members {
		if test(w) {
			pass = append(pass, w.Name)
		} else {
			fail = append(fail, w.Name)
		}
	}
	return pass, fail
}
