package workload

import (
	"regexp"
	"slices"

	"drover/internal/errs"
)

// decisionForm is KIND:THING. A thing may be any path, so only its first character is looked at.
var decisionForm = regexp.MustCompile(`^[a-z][a-z-]*:(?s:.)`)

// WithDecisions returns the spec with the decisions in accept, and without those in revoke.
func (s Spec) WithDecisions(accept, revoke []string) Spec {
	all := slices.Concat(s.Accepted, accept)
	all = slices.DeleteFunc(all, func(key string) bool { return slices.Contains(revoke, key) })
	slices.Sort(all)
	s.Accepted = slices.Compact(all)
	return s
}

func (s Spec) checkDecisions() error {
	for _, key := range s.Accepted {
		if !decisionForm.MatchString(key) {
			return errs.New(errs.Invalid, "service %s: %.80q names nothing that can be accepted", s.Name, key).
				WithNext("give the KIND:THING that a refusal has printed, such as stays:/var/cache/app")
		}
	}
	return nil
}
