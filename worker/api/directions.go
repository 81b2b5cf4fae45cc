package api

// DirectionsPath is the route to which the leader posts Directions when a host is silent.
const DirectionsPath = "/v1/directions"

// Directions tell a host where the coordinators are.
type Directions struct {
	Coordinators []string `json:"coordinators"` // host:port
}
