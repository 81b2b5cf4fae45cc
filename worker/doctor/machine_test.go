package doctor

import (
	"os"
	"slices"
	"strings"
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// TestTheLeastIsTheSameEverywhere compares what the doctor asks of a worker with the drop-in that gives it and the document that explains it.
func TestTheLeastIsTheSameEverywhere(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var given []string
	for line := range strings.Lines(read("../../configs/systemd/drover-worker-least.conf")) {
		if set, ok := strings.CutPrefix(line, "CapabilityBoundingSet="); ok {
			given = append(given, strings.Fields(set)...)
		}
	}
	asked := capabilities(capabilitySet(neededCapabilities()...))
	slices.Sort(given)
	slices.Sort(asked)
	if !slices.Equal(given, asked) {
		t.Errorf("the drop-in gives %v\nthe doctor asks for %v", given, asked)
	}
	explained := map[string]bool{}
	for line := range strings.Lines(read("../../docs/security.md")) {
		cells := strings.Split(line, "|")
		if len(cells) == 5 && strings.HasPrefix(cells[1], " `CAP_") {
			for name := range strings.SplitSeq(strings.TrimSpace(cells[1]), ", ") {
				explained[strings.Trim(name, "`")] = true
			}
		}
	}
	if len(explained) != len(asked) || slices.ContainsFunc(asked, func(name string) bool { return !explained[name] }) {
		t.Errorf("docs/security.md explains %v", explained)
	}
}

func TestATreeMovesOnlyToACRIUThatIsNotOlder(t *testing.T) {
	tested := func(version string) engine.Features { return engine.Features{Version: version} }
	untested := engine.Features{Version: "4.10.0", Missing: []string{engine.MissingTested + ": 4.10.0 is newer than 4.3"}}
	for _, c := range []struct {
		source, target engine.Features
		moves, warns   bool
	}{
		{tested("4.2.1"), tested("4.3.0"), true, false},
		{tested("4.3.0"), tested("4.2.1"), false, false},
		{tested("4.3.0"), untested, true, true},
		{untested, tested("4.10.0"), true, true},
		{untested, tested("4.3.0"), false, false},
	} {
		f := &check.Findings{Host: "beta"}
		checkCRIU(f, "alpha", c.source, c.target)
		if got := f.List[0]; (got.Verdict == workerapi.Go) != c.moves || (got.Grade == workerapi.Warning) != c.warns {
			t.Errorf("from %s to %s: %+v", c.source.Version, c.target.Version, got)
		}
	}
}

func TestKernelVersionsCompareByNumber(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"5.9.0", "5.10.0", true}, {"5.10.0", "5.9.0", false}, {"6.12.41+deb13-amd64", "6.12.9", false}, {"6.1", "6.12", true}, {"", "5.2", true},
	} {
		if check.OlderKernel(c.a, c.b) != c.want {
			t.Errorf("%s older than %s: want %v", c.a, c.b, c.want)
		}
	}
}

func TestTheCPUIsReadFromProc(t *testing.T) {
	cpu := parseCPU("processor\t: 0\nvendor_id\t: GenuineIntel\nmodel name\t: Xeon: the big one\nflags\t\t: sse2 avx2\n\nprocessor\t: 1\nflags\t: none\n")
	if cpu.Vendor != "GenuineIntel" || cpu.Model != "Xeon: the big one" || !slices.Equal(cpu.Features, []string{"avx2", "sse2"}) {
		t.Errorf("got %+v", cpu)
	}
}
