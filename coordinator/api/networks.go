package api

import (
	"drover/internal/model/routes"
)

// Network is a cluster network and its state.
type Network struct {
	routes.Network
	Workloads int `json:"workloads"`
	// Lacking maps each host that does not route the network to the reason.
	Lacking map[string]string `json:"lacking,omitempty"`
}
