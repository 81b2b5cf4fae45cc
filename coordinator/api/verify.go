package api

// Verified is the result of a verification.
type Verified struct {
	Points []Point `json:"points"`
	// Repaired lists the damage that was repaired. Unread says why a host did not read all points. Entries name their host.
	Repaired []string `json:"repaired,omitempty"`
	Unread   []string `json:"unread,omitempty"`
}
