package records

import "drover/worker/probe"

// Expected is what a workload must do after it has come to this host; see package worker/service.
type Expected struct {
	IsDue bool         `json:"due,omitempty"`   // its move or its restore is complete
	Ports []probe.Port `json:"ports,omitempty"` // that it has served before
}
