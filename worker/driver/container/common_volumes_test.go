package container

import (
	"slices"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

func TestALateMemberTakesAlongOnlyTheVolumesThatItsMoveHasMade(t *testing.T) {
	member := func(set migration.ID, made ...string) records.Record {
		return records.Record{Place: records.Place{CommonVolumes: &volumes.Common{Set: set}, Container: &manager.Container{Made: made}}}
	}
	late := member("ours", "own")
	var dirs []string
	for _, name := range []string{"own", "pages", "foreign", "hosts"} {
		dirs = append(dirs, "/var/lib/docker/volumes/"+name+"/_data")
	}
	late.Spec = workload.Spec{Kind: workload.Adopt, Find: workload.Find{Container: "docker:web"}}.WithFound(dirs)
	shareVolumes(late.Place.Container, late, []records.Record{member("ours", "pages", "data"), member("ours", "pages"), member("theirs", "foreign"), {}})
	if got := late.Place.Container.Made; !slices.Equal(got, []string{"own", "pages"}) {
		t.Errorf("it would remove %v", got)
	}
}
