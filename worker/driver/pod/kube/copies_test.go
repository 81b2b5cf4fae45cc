package kube

import (
	"errors"
	"math"
	"os"
	"testing"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

func TestOnlyThePodsOwnMountsCountAsVolumes(t *testing.T) {
	top := mounts.Resolve(t.TempDir())
	pod := top + "/pods/uid"
	csi, bare, secret := pod+"/volumes/"+csiPlugin+"/disk/mount", pod+"/volumes/"+csiPlugin+"/bare/mount", pod+"/volumes/"+secrets+"/secret"
	if err := errors.Join(os.MkdirAll(csi, 0o700), os.MkdirAll(bare, 0o700), os.MkdirAll(secret, 0o700)); err != nil {
		t.Fatal(err)
	}
	m := podMounts{pod: &manager.Pod{Dir: pod}, host: mounts.Table{
		{ID: 1, Minor: 1, Root: "/", Mountpoint: "/"},
		{ID: 2, Parent: 1, Minor: 2, Root: "/", Mountpoint: csi},
		{ID: 3, Parent: 1, Minor: 3, Root: "/", Mountpoint: secret},
		{ID: 4, Parent: 1, Minor: 1, Root: top + "/part/sub", Mountpoint: pod + "/" + subPaths + "/part/main/0"},
	}, containers: map[string]mounts.Table{"main": {
		{ID: 5, Minor: 4, Root: "/", Mountpoint: "/"},
		{ID: 6, Parent: 5, Minor: 1, Root: top + "/all/whole", Mountpoint: "/data"},
	}}}
	for volume, want := range map[string]string{
		"disk": csi, top + "/all/whole": top + "/all/whole", top + "/part": top + "/part",
		"bare": "", "secret": "", "missing": "", top + "/all": "", top + "/all/other": "", top: "",
	} {
		if got := m.find(volume); got != want {
			t.Errorf("%s is found at %q, want %q", volume, got, want)
		}
	}
}

func TestAVolumeMustHaveRoomAndStayInPlace(t *testing.T) {
	dir := t.TempDir() + "/volume"
	made := os.MkdirAll(dir+"/empty", 0o700)
	v, err := manager.NewPodVolume("data", dir)
	if err := errors.Join(made, err, podMounts{}.checkReceives(v, 1)); err != nil {
		t.Fatal(err)
	}
	if err := (podMounts{}).checkReceives(v, math.MaxInt64); errs.KindOf(err) != errs.Refused {
		t.Errorf("too large a copy: %v", err)
	}
	if err := errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := v.Open(); errs.KindOf(err) != errs.Conflict {
		t.Errorf("another directory in its place: %v", err)
	}
}
