package api

import (
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

// SurveyPath is the route to which a coordinator of any generation posts a SurveyRequest. The reply is a Survey.
const SurveyPath = "/v1/survey"

// SurveyRequest asks what a host has, for `drover cluster rebuild`.
type SurveyRequest struct {
	// Generation, if not 0, first makes the host permanently refuse coordinators of older generations.
	Generation uint64 `json:"generation,omitempty"`
}

// Survey is what a host knows of the coordinators' decisions.
type Survey struct {
	Generation uint64            `json:"generation"`
	Workloads  []workload.Status `json:"workloads"`
	Parts      []Part            `json:"parts"`
	Points     []KeptPoints      `json:"points"`
	// Key is the host's public key, in authorized_keys form.
	Key string `json:"key,omitempty"`
	// Sources are the hosts on which the newest points were taken, and Wrapped the points' keys; both by workload.
	Sources map[string]string                `json:"sources,omitempty"`
	Wrapped map[string][]recoverykey.Wrapped `json:"wrapped,omitempty"`
	// Taking has the keys of the points that this host is ordered to take, by workload, even before the first.
	Taking map[string]recoverykey.Wrapped `json:"taking,omitempty"`
	// TreeEpochs has, by workload, the epoch of each ended or fenced tree that is older than its status says. A status's
	// epoch also rises when the tree moves away and when an order is withdrawn.
	TreeEpochs map[string]migration.Epoch `json:"tree_epochs,omitempty"`
	// Routes has the cluster's networks as the host knows them, their version, and the host's own end of the tunnel.
	Routes routes.View `json:"routes,omitzero"`
	// Decisions are those about its local state, as it was last told.
	Decisions LocalDecisions `json:"decisions,omitzero"`
}

// Part is a host's part in a migration.
type Part struct {
	Migration migration.ID      `json:"migration"`
	Role      migration.Role    `json:"role"`
	Source    string            `json:"source"` // the other host is "" if the journal has lost it
	Target    string            `json:"target"`
	Epoch     migration.Epoch   `json:"epoch"` // at admission
	Spec      workload.Spec     `json:"spec"`
	Options   MoveOptions       `json:"options"`
	Step      Step              `json:"step"`
	Verdict   migration.Verdict `json:"verdict,omitempty"`
}

// Open reports whether the host has anything left to do. It is false for the zero Part.
func (p Part) Open() bool { return p.Step != "" && p.Step != StepDone && p.Step != StepUndone }
