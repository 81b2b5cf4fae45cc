package moves

import (
	"slices"

	workerapi "drover/worker/api"
)

// databasesFormat is the first format whose hosts tell SQLite the new inodes of its databases.
const databasesFormat = 9

// databasesNotKept warns that a target of an earlier release does not do what the source has promised for SQLite.
func databasesNotKept(inv workerapi.Inventory, target workerapi.HostFacts) []workerapi.Finding {
	promised := func(f workerapi.Finding) bool { return f.Check == "sqlite" && f.Grade != workerapi.Warning }
	if target.Format >= databasesFormat || !slices.ContainsFunc(inv.Findings, promised) {
		return nil
	}
	return []workerapi.Finding{{
		Check: "sqlite", Host: target.Name, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "this host's older release of drover does not tell SQLite the new inodes of its databases, which may damage them or keep it from writing",
		Mend:   "upgrade it first",
	}}
}
