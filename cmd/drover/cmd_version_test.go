package main

import (
	"strings"
	"testing"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

func TestTheVersionHasTheReleaseAndTheCommit(t *testing.T) {
	if v := versionOf(); !strings.HasPrefix(v.Version, protocol.CurrentRelease) || v.Release != protocol.CurrentRelease {
		t.Errorf("a plain build says %+v", v)
	}
	defer func(was string) { release = was }(release)
	release = protocol.CurrentRelease + "+20261226.090500.gae23504"
	if v := versionOf(); v.Version != release || v.Release != protocol.CurrentRelease || v.Commit != "ae23504" {
		t.Errorf("a build by make says %+v", v)
	}
}

func TestOlderMembersAreShownWithTheirRelease(t *testing.T) {
	host := func(version string) api.Host {
		return api.Host{Name: "alpha", Facts: workerapi.HostFacts{Version: version, CPUs: 1}}
	}
	second, present := host("0.0.0+20261226.055940.g3783d0c"), host(protocol.CurrentRelease)
	var mixed, same, one, status strings.Builder
	render.Hosts{second, present}.WriteText(&mixed)
	render.Hosts{second, second, host("")}.WriteText(&same)
	render.Host(second).WriteText(&one)
	if !strings.Contains(mixed.String(), "0.2.0") || !strings.Contains(one.String(), "0.2.0") || strings.Contains(same.String(), "DROVER") {
		t.Errorf("hosts are shown as\n%s\n%s\n%s", &mixed, &same, &one)
	}
	var v render.Cluster
	v.Coordinators = []api.CoordinatorState{{Name: "old", Healthy: true}, {Name: "new", Healthy: true, Reads: protocol.Current}, {Name: "silent"}}
	if v.WriteText(&status); strings.Count(status.String(), ", runs ") != 1 || !strings.Contains(status.String(), "0.1.0") {
		t.Errorf("coordinators are shown as\n%s", &status)
	}
}
