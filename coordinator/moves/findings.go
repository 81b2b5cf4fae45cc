package moves

import (
	"slices"
	"strings"

	workerapi "drover/worker/api"
)

// fault is a finding, and the members of a set that have it.
type fault struct {
	workerapi.Finding
	members []string
	advice  []string
}

// findingsOfSet returns the findings of all members, with each fault and each piece of advice once. It leaves out the plain
// GOs of all but the first member.
func findingsOfSet(all []examinedMember) (merged []workerapi.Finding) {
	first := all[0].Name
	for _, one := range faultsOf(all) {
		f := one.Finding
		f.Mend = strings.Join(one.advice, "; ")
		if !slices.Equal(one.members, []string{first}) && isNotable(f) {
			f.Detail = strings.Join(one.members, ", ") + ": " + f.Detail
		}
		if one.members[0] != first {
			f.Member = one.members[0]
		}
		i := slices.IndexFunc(merged, func(earlier workerapi.Finding) bool { return hasSameAdvice(earlier, f) })
		if i < 0 {
			merged = append(merged, f)
			continue
		}
		merged[i].Detail += "; " + f.Detail
	}
	return merged
}

// faultsOf groups the members' findings that differ at most in their advice.
func faultsOf(all []examinedMember) (faults []fault) {
	for n, m := range all {
		for _, f := range m.exam.Findings {
			if n > 0 && !isNotable(f) {
				continue
			}
			advice := f.Mend
			f.Mend = ""
			i := slices.IndexFunc(faults, func(known fault) bool { return known.Finding == f })
			if i < 0 {
				i = len(faults)
				faults = append(faults, fault{Finding: f})
			}
			faults[i].members = withOnce(faults[i].members, m.Name)
			faults[i].advice = withOnce(faults[i].advice, advice)
		}
	}
	return faults
}

// hasSameAdvice reports whether two findings have advice, and differ only in what they are about.
func hasSameAdvice(a, b workerapi.Finding) bool {
	b.Detail, b.Member = a.Detail, a.Member
	return a == b && a.Mend != ""
}

// withOnce appends a text to a list, unless it is empty or listed already.
func withOnce(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// isNotable reports whether a finding is more than a plain GO.
func isNotable(f workerapi.Finding) bool { return f.Verdict != workerapi.Go || f.Grade != "" }
