package service

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/files/volumes"
)

// TestATreeThatWasGivenAnotherDirectoryIsRefused: somebody has put one in the volume's place just before CRIU mounted it.
func TestATreeThatWasGivenAnotherDirectoryIsRefused(t *testing.T) {
	top := t.TempDir()
	at, other := filepath.Join(top, "data"), filepath.Join(top, "other")
	for _, d := range []string{at, other} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	v, err := volumes.Incoming(workload.Volume{Host: filepath.Join(top, "volume"), Inside: at}, nil)
	if err == nil {
		err = v.Receive()
	}
	if err != nil {
		t.Fatal(err)
	}
	all := []volumes.Volume{v}
	if err := driver.HasVolumes(os.Getpid(), all); err != nil {
		t.Errorf("not mounted: %v", err)
	}
	for dir, want := range map[string]errs.Kind{v.Host: 0, other: errs.Conflict} {
		if err := unix.Mount(dir, at, "", unix.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
		err := driver.HasVolumes(os.Getpid(), all)
		if e := unix.Unmount(at, unix.MNT_DETACH); e != nil {
			t.Fatal(e)
		}
		if err != nil && errs.KindOf(err) != want || err == nil && want != 0 {
			t.Errorf("%s is mounted: %v", dir, err)
		}
	}
}

func TestAVolumeInAnotherUsersDirectoryMoves(t *testing.T) {
	_, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	spec := counterSpec("counter")
	spec.Volumes[0].Host = "/home/deploy/app"
	for _, s := range sites {
		s.sh("mkdir -p /home/deploy && chown daemon /home/deploy")
	}
	beta.sh("mkdir /home/deploy/app && echo theirs > /home/deploy/app/file")
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	alpha.waitCount("counter")
	move(t, spec, alpha, beta, step{Epoch: 1, Migration: "m1", Final: migration.Dead})
	beta.waitCount("counter")
	move(t, spec, beta, alpha, step{Epoch: 2, Migration: "m2", Final: migration.Dead})
	alpha.waitCount("counter")
	if is := beta.sh("cat /home/deploy/app/file; ls -A /home/deploy"); is != "theirs\napp" {
		t.Errorf("after it has left there is %s", is)
	}
}
