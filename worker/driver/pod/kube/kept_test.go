package kube

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
	"drover/worker/driver/container/manager"
)

func TestThePodFilesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "pod", func(t *testing.T, dir string) {
		c := manager.Container{Home: filepath.Dir(kept.One(t, dir, "var/lib/kubelet/pods/*/drover/lab/logged.json")), Name: "lab"}
		kept.SameAsJSON(t, kept.JSON[logMark](t, "", logMarkFile(c)), logMarkFile(c))
		if !manager.Exists(BlockNote(c)) {
			t.Errorf("the container is not barred by %s", BlockNote(c))
		}
	})
}
