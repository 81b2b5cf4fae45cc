package container

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheDockerRecordsOfEveryReleaseOpen(t *testing.T) {
	kept.Each(t, "checkpoints", func(t *testing.T, dir string) {
		type manifest struct{ Setup struct{ Container Saved } }
		d, err := kept.JSON[manifest](t, dir, "var/tmp/checkpoints/boxed/drover-manifest.json").Setup.Container.Records.docker()
		if err != nil || d.is.Name != "/boxed" {
			t.Errorf("the container is %+v: %v", d.is, err)
		}
	})
}

func TestThePodFilesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "pod", func(t *testing.T, dir string) {
		c := Container{Home: filepath.Dir(kept.One(t, dir, "var/lib/kubelet/pods/*/drover/lab/logged.json")), Name: "lab"}
		kept.SameAsJSON(t, kept.JSON[logMark](t, "", c.logMarkFile()), c.logMarkFile())
		if !exists(c.BarNote()) {
			t.Errorf("the container is not barred by %s", c.BarNote())
		}
	})
}
