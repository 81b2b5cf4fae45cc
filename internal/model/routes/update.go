package routes

import (
	"maps"
	"net/netip"
	"slices"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Version names a state of the cluster's routes. It is zero if the cluster has never had a network.
type Version struct {
	// Line identifies the record that Count belongs to. Counts of versions with different Lines cannot be compared.
	Line  uint64 `json:"line"`
	Count uint64 `json:"count"`
}

// Member is a host's end of the tunnel.
type Member struct {
	Number int            `json:"number"` // from 1; see HostAddress
	Tunnel netip.AddrPort `json:"tunnel"`
	Key    Key            `json:"key,omitzero"` // public; zero until the host has reported one
}

// Route says where a workload's address is.
type Route struct {
	Address netip.Addr      `json:"address"`
	Owner   string          `json:"owner"`
	Epoch   migration.Epoch `json:"epoch"`
	Publish []workload.Port `json:"publish,omitempty"`
}

// Equal reports whether two routes say the same.
func (r Route) Equal(o Route) bool {
	return r.Address == o.Address && r.Owner == o.Owner && r.Epoch == o.Epoch && slices.Equal(r.Publish, o.Publish)
}

// View is all that a host knows of the cluster's networks.
type View struct {
	Version  Version           `json:"version"`
	Networks []Network         `json:"networks,omitempty"`
	Tunnel   Tunnel            `json:"tunnel,omitzero"`
	Members  map[string]Member `json:"members,omitempty"` // by host
	Routes   map[string]Route  `json:"routes,omitempty"`  // by workload
}

// NetworkOf returns the network that has an address.
func (v View) NetworkOf(addr netip.Addr) (Network, bool) {
	if i := slices.IndexFunc(v.Networks, func(n Network) bool { return n.Range.Contains(addr) }); i >= 0 {
		return v.Networks[i], true
	}
	return Network{}, false
}

// Update brings a host's View up to date. It has all networks and the tunnel, but only the members and routes that have
// changed. A removed member or route has the zero value.
type Update struct {
	View
	// Since is the version that the update applies to. It is zero if the update is the whole View.
	Since Version `json:"since,omitzero"`
}

// Follows reports whether the update can be applied by a host whose View has the version have. An update from a deposed
// leader may be older than the host's View.
func (u Update) Follows(have Version) bool {
	if u.Since != (Version{}) {
		return u.Since == have
	}
	return u.Version.Line != have.Line || u.Version.Count > have.Count
}

// Apply changes a View by an update that follows it.
func (v *View) Apply(u Update) {
	if u.Since == (Version{}) || v.Members == nil || v.Routes == nil {
		members, routes := map[string]Member{}, map[string]Route{}
		if u.Since != (Version{}) {
			maps.Copy(members, v.Members)
			maps.Copy(routes, v.Routes)
		}
		v.Members, v.Routes = members, routes
	}
	v.Version, v.Networks, v.Tunnel = u.Version, u.Networks, u.Tunnel
	for name, m := range u.Members {
		if v.Members[name] = m; m.Number == 0 {
			delete(v.Members, name)
		}
	}
	for name, r := range u.Routes {
		if v.Routes[name] = r; !r.Address.IsValid() {
			delete(v.Routes, name)
		}
	}
}

// Report is what a host says of its end of the tunnel.
type Report struct {
	// Member has the host's number as the host remembers it, or 0. If the record has no number for the host, it assigns
	// this one again, provided it is free.
	Member
	// Rotation is the last one for which the host has made its Key.
	Rotation uint64 `json:"rotation,omitempty"`
	MTU      int    `json:"mtu,omitempty"` // of the link with the tunnel's address
	// Problem says why the host does not carry out its View, or is "".
	Problem   string      `json:"problem,omitempty"`
	Unclaimed []Unclaimed `json:"unclaimed,omitempty"`
}

// Unclaimed is an address that the provider does not route to its owner yet.
type Unclaimed struct {
	Workload string `json:"workload"`
	Entry    string `json:"entry,omitempty"` // the host that it was routed to, if that is known
	Why      string `json:"why,omitempty"`   // the hook's failure; "" while the provider may still be at work
}

// Transit describes the traffic that passes through a host for a workload that runs on another host.
type Transit struct {
	Workload string `json:"workload"`
	// Incoming counts the connections to each published port of the host, and Outgoing those that the workload has opened
	// while it was there.
	Incoming map[uint16]int `json:"incoming,omitempty"`
	Outgoing int            `json:"outgoing,omitempty"`
	// Enters says that the network outside has just delivered packets for the workload's announced address to the host.
	Enters bool `json:"enters,omitempty"`
	// Connections lists the connections that Incoming and Outgoing count. It is filled only on request.
	Connections []Connection `json:"connections,omitempty"`
}

// Count returns the total number of incoming and outgoing connections.
func (p Transit) Count() int {
	n := p.Outgoing
	for _, incoming := range p.Incoming {
		n += incoming
	}
	return n
}

// Connection is a TCP connection as its workload sees it.
type Connection struct {
	Local netip.AddrPort `json:"local"`
	Peer  netip.AddrPort `json:"peer"`
}
