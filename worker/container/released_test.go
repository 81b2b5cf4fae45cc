package container

import (
	"testing"

	"drover/internal/model/workload"
)

func TestAReleasedManagerBlocksTheStartsOfAReleasedContainer(t *testing.T) {
	for manager, c := range map[string]Container{
		workload.Docker: {Manager: workload.Docker, Home: t.TempDir()},
		workload.Podman: {Bundle: t.TempDir()},
	} {
		if !c.LacksBar() {
			t.Errorf("a new container of %s is blocked", manager)
		}
		if err := For(manager).Bar(c); err != nil || c.LacksBar() {
			t.Errorf("%s has not blocked its container: %v", manager, err)
		}
	}
}

func TestAReleasedContainerIsChangedInPlace(t *testing.T) {
	c := Container{ID: "1f"}
	if c.Keep(Container{Planned: "1f", Store: "/store"}); !c.IsPlanned() || c.Staged(StagedLog) != "/store/drover-1f/log" {
		t.Errorf("the container is %+v", c)
	}
}
