package doctor

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestAMissingProgramComesAlongWhereItCan(t *testing.T) {
	for _, c := range []struct {
		kind                 workload.Kind
		free                 int64
		check, verdict, says string
	}{
		{workload.Run, 1 << 30, "files", workerapi.Go, "come along (1, 1 MiB): /opt/app"},
		{workload.Run, 1 << 20, "disk", workerapi.NoGo, "state directory"},
		{workload.Adopt, 1 << 30, "files", workerapi.NoGo, "or start the service with `drover run NAME"},
	} {
		program := workerapi.File{Path: "/opt/app", Mode: 0o100755, Size: 9, Program: c.kind == workload.Run}
		f := &check.Findings{}
		dst := filesTarget{DiskFree: c.free}
		dst.CheckFiles(f, workerapi.Inventory{Spec: workload.Spec{Kind: c.kind}, Files: []workerapi.File{program}})
		if got, ok := find(f.List, c.check, c.verdict); !ok || !strings.Contains(got.Detail+got.Mend, c.says) {
			t.Errorf("%+v: %+v", c, f.List)
		}
	}
}
