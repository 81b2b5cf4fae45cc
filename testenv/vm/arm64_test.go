package vm_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/testenv/built"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/testenv/vm"
)

// portedTests are tests of testenv/engine that reach code for arm64.
type portedTests struct {
	part, match string
	victims     []string
}

var portedParts = []portedTests{
	{"registers", "^(TestAThreadKeepsAllItsRegisters|TestAVectorLength.*)$", []string{"vectors"}},
	{"calls", "^TestNoSystemCallNoticesAFreeze$", []string{"waiter"}},
	{"clones", "^TestNoSystemCallNoticesThatItsTask", []string{"waiter"}},
	{"injector", "^(TestCRIUGetsItsStandIn|TestADescriptorThatAChild|TestAnInjectionIsSeenThrough)", nil},
	{"memory", "^(TestAWatchedTreeIsDumped|TestATreeRunsWhileItsMemory)", []string{"churn"}},
}

func TestTheInjectorOnARM64(t *testing.T) {
	chosen := portedParts
	switch *partsFlag {
	case "":
		chosen = testseed.Next(t, chosen, 1)
	case "all":
	default:
		chosen = slices.DeleteFunc(slices.Clone(chosen), func(p portedTests) bool { return !slices.Contains(strings.Split(*partsFlag, ","), p.part) })
	}
	if len(chosen) == 0 {
		t.Fatalf("there is no part %q", *partsFlag)
	}
	m := started(t, func() (*vm.Machine, error) {
		return vm.Start(t.Context(), os.Stderr, vm.Options{Kernel: vm.Debian13ARM64, Megabytes: 2048})
	})
	runTests(t, m, "./engine/calls", ".", insideEnv)
	const engineTests = "./testenv/engine"
	_, err := m.Run(t.Context(), "ln", "-s", "tests", filepath.Join(programs, built.TestsName(engineTests))) // they copy themselves to a test host
	fixture.Check(t, err)
	for _, p := range chosen {
		t.Run(p.part, func(t *testing.T) {
			for _, victim := range p.victims {
				installPrograms(t, m, []string{"./testenv/victims/" + victim})
			}
			runTests(t, m, engineTests, p.match, insideEnv)
		})
	}
}
