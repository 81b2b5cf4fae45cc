package api

import (
	"time"

	"drover/internal/crypto/keyring"
)

// CheckStart is the check whose findings say how a rehearsal of the next start has gone.
const CheckStart = "next start"

// RehearsalRequest asks to start the units of a set's members afresh, in that order, on a throw-away copy of the host that has
// the members' files.
type RehearsalRequest struct {
	Members []MemberRehearsal `json:"members"`
}

// MemberRehearsal says where the files of one member are.
type MemberRehearsal struct {
	Name string         `json:"name"`
	Dir  string         `json:"dir"` // Point.Dir, or Staged.Dir
	Key  keyring.Secret `json:"key,omitempty"`
	// Within is how long its ports may stay closed after systemd has started it; 0 is 30 s.
	Within time.Duration `json:"within_ns,omitempty"`
}

// Staged is the answer on the stream of Calls.StageFiles.
type Staged struct {
	Dir   string `json:"dir,omitempty"`
	Error string `json:"error,omitempty"`
}

// Rehearsal is the result of a fresh start of one workload.
type Rehearsal struct {
	Unit string `json:"unit,omitempty"`
	// Skipped says why it was not started, Error why it has not come up. It has passed if both are "".
	Skipped string `json:"skipped,omitempty"`
	Error   string `json:"error,omitempty"`
	// Ports are those of its TCP ports on which it has listened again.
	Ports []int         `json:"ports,omitempty"`
	Took  time.Duration `json:"took_ns,omitempty"`
	Said  string        `json:"said,omitempty"` // the end of its log, after a failure
}
