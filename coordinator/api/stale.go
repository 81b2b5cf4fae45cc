package api

// StaleStep says what a maintenance has done about a stale workload: one that still maps files that have been replaced
// on disk.
type StaleStep string

const (
	StaleLeft       StaleStep = "stale" // it still maps them
	StaleWaiting    StaleStep = "waiting"
	StaleRestarting StaleStep = "restarting"
	StaleRestarted  StaleStep = "restarted"
	StaleFailed     StaleStep = "failed" // it does not run after its restart
)

// StaleWorkload is a workload that mapped replaced files when a maintenance was done with all its hosts.
type StaleWorkload struct {
	Name  string    `json:"name"`
	Host  string    `json:"host"`
	Files []string  `json:"files"`
	Step  StaleStep `json:"step"`
	Why   string    `json:"why,omitempty"` // why the restart was skipped or failed
}

// Staleness lists the stale workloads that a maintenance found on its hosts at its end.
type Staleness struct {
	Workloads []StaleWorkload `json:"workloads,omitempty"`
	Unknown   []string        `json:"unknown,omitempty"` // hosts with workloads that were silent, or too old to tell
}
