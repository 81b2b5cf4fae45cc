package worker

import (
	"slices"
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
)

func TestAProbeCountsMoreThanAVersion(t *testing.T) {
	all := []feature{
		{name: "old enough", major: 5, minor: 4},
		{name: "too new", major: 5, minor: 15},
		{name: "a backport", major: 6, minor: 6, works: func() bool { return true }},
		{name: "left out", major: 5, minor: 13, works: func() bool { return false }},
	}
	want := []workerapi.KernelFeature{{Name: "too new", Since: "5.15"}, {Name: "left out", Since: "5.13"}}
	if got := lacking(all, "5.14.0-570.el9.x86_64"); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestWPIsLackingOnlyIfTheEngineSaysSo(t *testing.T) {
	for _, c := range []struct {
		engine engine.Features
		lacks  bool
	}{
		{engine.Features{Engine: "criu", Kernel: "6.1.0"}, true},
		{engine.Features{Engine: "criu", Kernel: "6.8.0", WPAsync: true}, false},
		{engine.Features{}, false},
	} {
		facts := workerapi.HostFacts{KernelLacks: kernelLacks(c.engine)}
		if _, lacks := facts.Lacks(workerapi.FeatureWP); lacks != c.lacks {
			t.Errorf("with %+v it lacks %+v", c.engine, facts.KernelLacks)
		}
	}
}
