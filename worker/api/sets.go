package api

import (
	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
)

// CheckSet is the check whose findings say that two workloads belong on one host.
const CheckSet = "set"

// CheckClients is the check whose findings name the ports that clients lose in a move.
const CheckClients = "clients"

// CheckInstalled is the check whose findings say that a target lacks what Inventory.MustRestart asks for.
const CheckInstalled = "installed"

// SetRestore asks to restore the members of a set from their restore points.
type SetRestore struct {
	Members []MemberRestore `json:"members"`
}

// MemberRestore has the arguments of Worker.Restore for one member, or with FilesOnly those of Calls.StartOnFiles.
type MemberRestore struct {
	Name      string               `json:"name"`
	Dir       string               `json:"dir"` // Point.Dir
	Final     migration.FinalState `json:"final_state,omitempty"`
	Epoch     migration.Epoch      `json:"epoch"`
	Key       keyring.Secret       `json:"key,omitempty"`
	FilesOnly bool                 `json:"files_only,omitempty"`
}

// SetDrill asks for one drill of the members of a set.
type SetDrill struct {
	Members []MemberDrill `json:"members"`
}

// MemberDrill has the arguments of Worker.Drill for one member.
type MemberDrill struct {
	Name string `json:"name"`
	DrillRequest
}
