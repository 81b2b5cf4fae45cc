package manager

import (
	"os/exec"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestAReadOnlyMountMustBeEqualInAllItsFiles(t *testing.T) {
	for change, refuses := range map[string]bool{
		"true": false, "touch -d 2020-01-01 deep/page": false,
		"echo b >deep/page": true, "rm deep/page": true, "touch deep/more": true, "chmod 600 deep/page": true, "ln -sfn other link": true,
	} {
		dir := t.TempDir()
		run := func(script string) {
			if out, err := exec.Command("sh", "-ec", "cd "+dir+"; "+script).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", script, err, out)
			}
		}
		run("mkdir deep; echo a >deep/page; chmod 644 deep/page; ln -s deep link")
		c := workerapi.Container{Paths: []string{dir}}
		c.Contents = SumContents(t.Context(), workload.Spec{}, c)
		run(change)
		found := SameContents(t.Context(), workerapi.Inventory{Container: &c})
		if (len(found) > 0) != refuses || refuses && found[0].Decision != "differs:"+dir {
			t.Errorf("after %s: %+v", change, found)
		}
	}
}

func TestWhatEachHostHasOfItsOwnIsNotCompared(t *testing.T) {
	shared := t.TempDir()
	spec := workload.Spec{Volumes: []workload.Volume{{Host: shared, Inside: shared, Shared: true}}}
	c := workerapi.Container{Paths: []string{"/", "/proc", "/etc/localtime", "/etc/hosts", "/lib/modules", "/var/run/docker.sock", shared}}
	if got := SumContents(t.Context(), spec, c); len(got) > 0 {
		t.Errorf("%v", got)
	}
}
