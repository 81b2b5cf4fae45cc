package api

import workerapi "drover/worker/api"

// Warning is a warning of the doctor's about a workload's move.
type Warning struct {
	Workload string `json:"workload"`
	workerapi.Finding
}

// WarningsOf returns the warnings among a workload's findings.
func WarningsOf(workload string, findings []workerapi.Finding) (all []Warning) {
	for _, f := range findings {
		if f.Grade == workerapi.Warning {
			all = append(all, Warning{workload, f})
		}
	}
	return all
}
