package moves

import (
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// acceptResets lets the move reset the connections that cannot move.
func (e *Examination) acceptResets() {
	e.resets = true
	e.Findings = workerapi.AcceptResets(e.Findings)
	e.Inventory.Findings = workerapi.AcceptResets(e.Inventory.Findings)
}

// options returns the options with which the examined move is made.
func (e Examination) options(asked workerapi.MoveOptions) workerapi.MoveOptions {
	asked.Rank = 0
	if asked.ResetConnections, asked.Mode, asked.Clients = e.resets, "", ""; e.Cold() {
		asked.Mode = migration.Cold
	}
	return asked.Resolved()
}
