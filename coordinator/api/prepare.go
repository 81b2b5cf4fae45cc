package api

import workerapi "drover/worker/api"

// PrepareRequest asks to make a host able to take workloads.
type PrepareRequest struct {
	Workloads []string `json:"workloads,omitempty"` // none means all of the other hosts
	DryRun    bool     `json:"dry_run,omitempty"`
}

// Preparation is the state of a PrepareRequest.
type Preparation struct {
	Host      string              `json:"host"`
	Workloads []string            `json:"workloads"` // those whose needs were compared
	Missing   []workerapi.Missing `json:"missing"`   // what the host lacked at first
	Left      []workerapi.Missing `json:"left"`      // what it still lacks
	// Unknown has a sentence for each workload whose owner could not be asked.
	Unknown []string `json:"unknown,omitempty"`
	Notes   []string `json:"notes,omitempty"`
	// Doing is set in a report of progress, which has no other field.
	Doing string `json:"doing,omitempty"`
}
