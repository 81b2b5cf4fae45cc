package api

import (
	"drover/internal/crypto/atrest"
)

// VerifyRequest brings a host the key of a workload's points.
type VerifyRequest struct {
	Key atrest.Secret `json:"key,omitempty"`
	// Later returns at once, and leaves the reading to the host's schedule.
	Later bool `json:"later,omitempty"`
	// Renew is for the workload's own host. It reads nothing, and has the next point taken now.
	Renew bool `json:"renew,omitempty"`
}

// Verified is the result of verifying a workload's restore points on one host.
type Verified struct {
	Points   []Point  `json:"points"`
	Repaired []string `json:"repaired,omitempty"` // what was damaged
}
