package definition

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// contradictions returns the conflicts between the definitions in one file.
func (f File) contradictions() (problems []string) {
	groups := map[string]bool{}
	for _, g := range f.Groups {
		if groups[g.Name] {
			problems = append(problems, fmt.Sprintf("group %s is defined twice", g.Name))
		}
		groups[g.Name] = true
	}
	lines := map[string]int{}
	for _, w := range f.Workloads {
		claims := []string{"the name " + w.Spec.Name}
		if p, err := netip.ParsePrefix(w.Spec.Address); err == nil {
			claims = append(claims, "the address "+p.Addr().String())
		}
		for _, p := range w.Spec.Publish {
			claims = append(claims, "the port "+workload.Port{Host: p.Host, Inside: p.Host, UDP: p.UDP}.String())
		}
		for _, what := range claims {
			if first, taken := lines[what]; taken {
				problems = append(problems, fmt.Sprintf("line %d: the service in line %d has %s too", w.Line, first, what))
			}
			lines[what] = w.Line
		}
	}
	return append(problems, f.unsharedProtections()...)
}

// unsharedProtections finds workloads that are protected together in different ways. Each would undo the other's.
func (f File) unsharedProtections() (problems []string) {
	type saying struct {
		by      string
		members string
		shared  api.Protection
	}
	said := map[string]saying{}
	for _, w := range f.Workloads {
		if w.Protection == nil {
			continue
		}
		if slices.Contains(w.Protection.With, w.Spec.Name) {
			problems = append(problems, fmt.Sprintf("line %d: %s cannot be protected with itself", w.Line, w.Spec.Name))
			continue
		}
		members := slices.Sorted(slices.Values(w.together()))
		mine := saying{w.Spec.Name, strings.Join(members, " "), *w.Protection}
		mine.shared.With, mine.shared.Probing = nil, api.Probing{} // each has its own probes
		for _, name := range members {
			if other, ok := said[name]; ok && (other.members != mine.members || !other.shared.Same(mine.shared)) {
				problems = append(problems, fmt.Sprintf("line %d: %s and %s protect %s in different ways; services that are protected together "+
					"need the same settings, and each names all others in with", w.Line, other.by, mine.by, name))
				break
			}
			said[name] = mine
		}
	}
	return problems
}

// together returns the workload's name, and those that it is protected with.
func (w Workload) together() []string { return append([]string{w.Spec.Name}, w.Protection.With...) }
