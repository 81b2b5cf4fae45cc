package api

import (
	"drover/internal/model/routes"
)

// Network is a cluster network and its state.
type Network struct {
	routes.Network
	Workloads int `json:"workloads"`
	// Encrypted is the same for all networks. EncryptionWaits says why it is false, unless an admin has chosen that.
	Encrypted       bool   `json:"encrypted"`
	EncryptionWaits string `json:"encryption_waits,omitempty"`
	// Lacking maps each host that does not route the network to the reason.
	Lacking map[string]string `json:"lacking,omitempty"`
}
