package discovery

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var notInName = regexp.MustCompile(`(\\x[0-9a-f]{2}|[^a-z0-9])+`)

// stem returns the workload name to suggest for a service, before name clashes are resolved.
func stem(s workerapi.Service) string {
	name := strings.TrimSuffix(s.Name, ".service")
	switch i := strings.LastIndex(name, ":"); {
	case s.Kind == workerapi.ServiceProgram && i >= 0:
		name = name[:i] + "-" + name[i+1:] // many programs are called python3 or java
	case s.Kind == workerapi.ServiceContainer:
		name = strings.TrimPrefix(name[i+1:], "systemd-") // Quadlet's prefix
	}
	return cmp.Or(label(name, 63), "service")
}

// label returns a DNS label of at most n characters that resembles a text.
func label(text string, n int) string {
	return strings.Trim(fmt.Sprintf("%.*s", n, notInName.ReplaceAllString(strings.ToLower(text), "-")), "-")
}

// name gives each service that can be adopted a spec, under a name that is not taken on its host. Services that would
// share a name get their host's name added.
func name(all []api.Unmanaged, taken func(name, host string) bool) {
	wanted, given := map[string]int{}, map[string]bool{}
	each := func(f func(host string, s *api.Service)) {
		for _, u := range all {
			for i := range u.Services {
				if s := &u.Services[i]; !s.Own && s.Find != (workload.Find{}) {
					f(u.Host, s)
				}
			}
		}
	}
	each(func(_ string, s *api.Service) { wanted[stem(s.Service)]++ })
	each(func(host string, s *api.Service) {
		name := stem(s.Service)
		long := label(name, 32) + "-" + label(host, 24)
		if wanted[name] > 1 || taken(name, host) || given[name] {
			name = long
		}
		for n := 2; taken(name, host) || given[name]; n++ {
			name = fmt.Sprintf("%s-%d", long, n)
		}
		given[name] = true
		s.Spec = &workload.Spec{Name: name, Kind: workload.Adopt, Find: s.Find, FindVolumes: true}
	})
}
