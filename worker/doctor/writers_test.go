package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func init() {
	deeds["crowd"] = func() (err error) {
		for i := 0; i < 3000 && err == nil; i++ {
			_, err = unix.Dup(0)
		}
		return err
	}
}

func TestAServiceThatWritesToAnothersVolumeHasToMoveWithIt(t *testing.T) {
	tree, _ := victim(t, "nothing")
	for _, what := range []string{"log", "log,crowd"} {
		other, dir := victim(t, what)
		group := t.TempDir()
		os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(other.Pid)+"\n"), 0o600)
		inv := inspect(t, tree, onVolume(dir, false), workload.Status{Name: "neighbour", Pid: other.Pid, Cgroup: group, State: workload.Running})
		isTied := func(f workerapi.Finding) bool {
			return f.Verdict == workerapi.NoGo && f.With == "neighbour" && strings.Contains(f.Detail, dir+"/log")
		}
		if !slices.ContainsFunc(inv.Findings, isTied) {
			t.Errorf("%s: %+v", what, inv.Findings)
		}
	}
}
