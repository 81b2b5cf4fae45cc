package render

import (
	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// pauseRows returns the table that shows where a move's pause went, or nil if no host has reported its steps.
func pauseRows(m api.Migration) (rows [][]string) {
	rest := "transfer, verdict and release"
	add := func(host string, steps []workerapi.PauseStep) {
		if len(steps) == 0 {
			rest += ", and all steps on " + host
		}
		for _, s := range steps {
			note := ""
			switch {
			case s.Concurrent:
				note = "during the dump"
			case s.Name == workerapi.OtherMembers:
				note = "waiting for the rest of its set"
			}
			rows = append(rows, []string{s.Name, host, Span(s.Took), note})
		}
	}
	add(m.Source, m.Pause.Source)
	add(m.Target, m.Pause.Target)
	if len(rows) == 0 || m.Blackout == 0 {
		return rows
	}
	return append(rows, []string{"other", "", Span(m.Pause.Rest(m.Blackout)), rest})
}
