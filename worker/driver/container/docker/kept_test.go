package docker

import (
	"testing"

	"drover/testenv/release/kept"
	"drover/worker/driver/container/manager"
)

func TestTheDockerRecordsOfEveryReleaseOpen(t *testing.T) {
	kept.Each(t, "checkpoints", func(t *testing.T, dir string) {
		type manifest struct {
			Setup struct{ Container manager.Saved }
		}
		d, err := parseRecords(kept.JSON[manifest](t, dir, "var/tmp/checkpoints/boxed/drover-manifest.json").Setup.Container.Records)
		if err != nil || d.is.Name != "/boxed" {
			t.Errorf("the container is %+v: %v", d.is, err)
		}
	})
}
