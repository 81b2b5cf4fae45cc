package volumes

import (
	"os/exec"
	"testing"

	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

func TestOnlyItsOwnDirectoryMayBeEmptyAtAStart(t *testing.T) {
	table, err := mounts.Own()
	if err != nil {
		t.Fatal(err)
	}
	for script, starts := range map[string]bool{
		"true":                                  true,
		"rm db/*":                               true,
		"mv db old; cp -a old db":               true,
		"mv db old; ln -s old db":               true,
		"mv db old":                             false,
		"mv db old; mkdir db":                   false,
		"mv db old; mkdir -p db/lost+found":     false,
		"mv db old; mkdir new; ln -s new db":    false,
		"mv db old; mkdir db; touch db/without": true,
	} {
		g := newGround(t)
		g.write("data")
		v := Volume{Volume: workload.Volume{Host: g.host}}
		v.NoteData(table)
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = g.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		if err := v.checkDataOf(v.Data); v.Data.IsZero() || (err == nil) != starts {
			t.Errorf("after %q, with %+v: %v", script, v.Data, err)
		}
	}
}

func TestWhatAHostCleansUpIsNotChecked(t *testing.T) {
	for dir, checked := range map[string]bool{"/var/lib/db": true, "/srv/db": true, "/run/db": false, "/var/cache/db": false, "/tmp/db": false} {
		v := Volume{Volume: workload.Volume{Host: dir, Found: true}, Dir: Identity{Inode: 1}, On: "/"}
		if v.DataIdentity().IsZero() == checked {
			t.Errorf("%s has the identity %+v", dir, v.DataIdentity())
		}
	}
}
