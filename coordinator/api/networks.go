package api

import (
	"drover/internal/model/routes"
)

// Network is a cluster network and its state.
type Network struct {
	routes.Network
	Workloads int `json:"workloads"`
	// Lacking says for each host that does not route the network why it does not.
	Lacking map[string]string `json:"lacking,omitempty"`
}
