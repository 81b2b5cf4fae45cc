package discovery

import (
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/coordinator/status"
)

// SetOfProject returns the name of the set for a compose project on a host.
func (d *Discovery) SetOfProject(project, host string) (set string) {
	d.node.Read(func(s *record.State) {
		set = status.OfProject(s, project, host, func(w record.Workload) string {
			st, _ := d.fleet.Status(host, w.Name)
			return st.ProjectName()
		})
	})
	return set
}

// nameProjects gives the containers of compose projects the names of their sets.
func (d *Discovery) nameProjects(all []api.Unmanaged) {
	hostOf := map[string]string{} // by set
	for _, u := range all {
		for i, s := range u.Services {
			if s.Project == "" || s.Spec == nil || s.Kept {
				continue
			}
			set := d.SetOfProject(s.Project, u.Host)
			if host := hostOf[set]; host != "" && host != u.Host {
				set = status.OnHost(s.Project, u.Host)
			}
			u.Services[i].Set, hostOf[set] = set, u.Host
		}
	}
}

// keepProject removes the services that are not of one project.
func keepProject(all []api.Unmanaged, project string) {
	for i, u := range all {
		all[i].Services = slices.DeleteFunc(u.Services, func(s api.Service) bool { return s.Project != project })
	}
}
