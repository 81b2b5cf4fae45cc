package api

import (
	"drover/internal/crypto/keyring"
)

// VerifyRequest brings a host the key of a workload's points.
type VerifyRequest struct {
	Key keyring.Secret `json:"key,omitempty"`
	// Later makes the call return at once. The host then verifies the points on its own schedule.
	Later bool `json:"later,omitempty"`
	// Renew is sent to the workload's owner. Instead of verifying, the owner takes the next point now.
	Renew bool `json:"renew,omitempty"`
}

// Verified is the result of verifying a workload's restore points on one host.
type Verified struct {
	Points   []Point  `json:"points"`
	Repaired []string `json:"repaired,omitempty"` // what was damaged
}
