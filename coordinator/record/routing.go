package record

import (
	"drover/internal/model/routes"
)

// Routing has the cluster's networks, and counts the changes of what hosts must know about them.
type Routing struct {
	Networks []routes.Network `json:"networks,omitempty"` // by name; the list is replaced, not changed
	Tunnel   routes.Tunnel    `json:"tunnel,omitzero"`
	Line     uint64           `json:"line"` // identifies the series that Count numbers; 0 until the first network
	Count    uint64           `json:"count"`
}

// reroute names the host or the workload that a change of the routes was about; neither, if it was a network or
// the tunnel.
type reroute struct{ host, workload string }

// maxReroutes is how many changes the index remembers. A host that has missed more gets all routes.
const maxReroutes = 4096

func (s *State) rerouted(r reroute) {
	if s.Routing.Line != 0 {
		s.Routing.Count++
		s.index.reroutes = ring(s.index.reroutes, r, maxReroutes)
	}
}

// dropHost removes a host.
func (s *State) dropHost(name string) {
	if s.Hosts[name].Tunnel.Number != 0 {
		s.rerouted(reroute{host: name})
	}
	delete(s.Hosts, name)
}

// route returns the zero Route for a workload outside the cluster's networks.
func (w Workload) route() routes.Route {
	addr, ok := w.Spec.Routed()
	if !ok {
		return routes.Route{}
	}
	return routes.Route{Address: addr, Owner: w.Owner, Epoch: w.Epoch, Publish: w.Spec.Publish}
}

// RoutesVersion returns the version that a host has if it is up to date. A rebuild changes the version's Line, so that
// all hosts get the complete routes again.
func (s *State) RoutesVersion() routes.Version {
	if s.Routing.Line == 0 {
		return routes.Version{}
	}
	return routes.Version{Line: s.Routing.Line + s.Generation(), Count: s.Routing.Count}
}

// RoutesSince returns what a host with that version lacks, or nil. Its cost grows with the changes, unless the host
// needs everything.
func (s *State) RoutesSince(have routes.Version) *routes.Update {
	now, known := s.RoutesVersion(), s.index.reroutes
	if have == now || have.Line == now.Line && have.Count > now.Count { // it has heard a newer leader
		return nil
	}
	u := &routes.Update{View: routes.View{
		Version: now, Networks: s.Routing.Networks, Tunnel: s.Routing.Tunnel,
		Members: map[string]routes.Member{}, Routes: map[string]routes.Route{},
	}}
	if missed := now.Count - have.Count; have.Line == now.Line && missed <= uint64(len(known)) {
		u.Since = have
		for _, r := range known[len(known)-int(missed):] {
			if r.host != "" {
				u.Members[r.host] = s.Hosts[r.host].Tunnel
			} else if r.workload != "" {
				u.Routes[r.workload] = s.Workloads[r.workload].route()
			}
		}
		return u
	}
	for name, h := range s.Hosts {
		if h.Tunnel.Number != 0 {
			u.Members[name] = h.Tunnel
		}
	}
	for name, w := range s.Workloads {
		if r := w.route(); r.Address.IsValid() {
			u.Routes[name] = r
		}
	}
	return u
}
