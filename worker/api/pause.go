package api

import "time"

// PauseStep is something that a host did while a moving tree was paused: the dump, the restore, or one of the hooks around
// them. worker/hooks explains the names, which may differ between releases.
type PauseStep struct {
	Name string        `json:"name"`
	Took time.Duration `json:"took_ns"`
	// Concurrent is true if the step ran during the step "dump", whose time includes it.
	Concurrent bool `json:"concurrent,omitempty"`
}

// OtherMembers is the name of the PauseStep in which a member of a set waits for the others.
const OtherMembers = "other members"
