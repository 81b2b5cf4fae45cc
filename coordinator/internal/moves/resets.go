package moves

import (
	"slices"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// resetFormat is the first format whose workers reset connections.
const resetFormat = 6

// acceptResets lets the move reset the connections that cannot move, if both hosts can do that.
func (e *Examination) acceptResets() {
	if e.older == "" {
		e.resets = true
		e.Findings, e.Inventory.Findings = workerapi.AcceptResets(e.Findings), workerapi.AcceptResets(e.Inventory.Findings)
		return
	}
	e.Findings = slices.Clone(e.Findings)
	for i, f := range e.Findings {
		if f.Verdict == workerapi.NoGo && (f.Resettable || f.Check == "tcp") {
			e.Findings[i].Mend = "upgrade drover on " + e.older + ", whose release cannot reset connections"
		}
	}
}

// olderOf returns the name of a host that cannot reset connections, or "".
func olderOf(hosts ...workerapi.HostFacts) string {
	if i := slices.IndexFunc(hosts, func(h workerapi.HostFacts) bool { return h.Format < resetFormat }); i >= 0 {
		return hosts[i].Name
	}
	return ""
}

// options returns the options with which the examined move is made.
func (e Examination) options(asked workerapi.MoveOptions) workerapi.MoveOptions {
	asked.Rank = 0
	if asked.ResetConnections, asked.Mode, asked.Clients = e.resets, "", ""; e.Cold() {
		asked.Mode = migration.Cold
	}
	return withSafeTracker(asked, e.Inventory.Engine).Resolved()
}
