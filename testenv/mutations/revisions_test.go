package mutations

const (
	rebuilds  = "coordinator/record/rebuild.go"
	inRecords = "./coordinator/record -run Rebuild|Recovery"
)

func init() { breakages = append(breakages, revisionBreakages...) }

var revisionBreakages = []breakage{
	{"revisions: a successor replaces the last point of a crashed tree", []edit{{"worker/points/epochs.go",
		"later.Epoch && retention.SameTree(p.Time, p.Started, later.Started)", "later.Epoch"}}, "./worker/points -run LastPoint"},
	{"revisions: a rebuild omits an ended workload", []edit{{rebuilds, " || st.Epoch > r.Retired || r.IsUnclaimed(st.Name) {", " {"}}, inRecords},
	{"revisions: a rebuild undoes an update", []edit{{rebuilds, "spec = spec.Revised(w.Spec)", "spec = w.Spec"}}, inRecords},
	{"revisions: a rebuild leaves an address to two workloads", []edit{{rebuilds, "\tr.correctRoutes()\n", ""}}, inRecords},
	{"revisions: a rebuild lacks a network", []edit{{rebuilds, "\tr.correctNetworks()\n", ""}}, inRecords},
	{"revisions: a recovery takes a port back", []edit{{"coordinator/record/revisions.go", "if !s.revisesSpecs() {", "if true {"}}, inRecords},
	{"revisions: a mover moves cold", []edit{{"coordinator/moves/rights.go", "if p.Role != pki.RoleOperator || ", "if true || p.Role != pki.RoleOperator || "}},
		"./coordinator -run MoverMovesCold"},
}
