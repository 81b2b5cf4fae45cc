package api

// Verified is the result of a verification.
type Verified struct {
	Points []Point `json:"points"`
	// Repaired and Unread say, each with its host, what was damaged and is whole again, and why a host has not read all.
	Repaired []string `json:"repaired,omitempty"`
	Unread   []string `json:"unread,omitempty"`
}
