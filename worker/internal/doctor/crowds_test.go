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
	"drover/worker/internal/doctor/volumes"
)

func init() {
	deeds["crowd"] = func() (err error) {
		for i := 0; i < volumes.MostOfNeighbour && err == nil; i++ {
			_, err = unix.Dup(0)
		}
		return err
	}
}

func TestANeighbourWithManyDescriptorsIsNamedInsteadOfSearched(t *testing.T) {
	tree, _ := victim(t, "nothing")
	for what, searched := range map[string]bool{"log": true, "log,crowd": false} {
		other, dir := victim(t, what)
		group := t.TempDir()
		os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(other.Pid)+"\n"), 0o600)
		inv := inspect(t, tree, onVolume(dir, false), workload.Status{Name: "neighbour", Cgroup: group})
		says := func(words string) bool {
			return slices.ContainsFunc(inv.Findings, func(f workerapi.Finding) bool { return strings.Contains(f.Detail, words) })
		}
		if says(dir+"/log") != searched || says("neighbour") == searched {
			t.Errorf("%s: %+v", what, inv.Findings)
		}
	}
}
