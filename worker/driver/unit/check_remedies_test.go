package unit

import (
	"math"
	"testing"

	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
)

// The tree has only what is known when its manager is inspected.
func TestOnlyARM64NeedsWritableCode(t *testing.T) {
	for _, c := range []struct {
		feature string
		denies  bool
		want    int
	}{{"asimd", true, 1}, {"asimd", false, 0}, {"sse2", true, 0}} {
		tree := &check.Tree{IsService: true, Procs: make([]check.Process, 1)}
		tree.Procs[0].Pid = math.MaxInt32 // the kernel cannot tell, so the unit does
		tree.Inv.CPU.Features, tree.Inv.Engine.Kernel, tree.Inv.DeniesWriteExec = []string{c.feature}, "6.12", c.denies
		if got := remedies(tree, supervisor.Watch{}); len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
