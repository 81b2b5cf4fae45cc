package vm_test

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/testenv/vm"
)

var partsFlag = flag.String("parts", "", "the parts that the tests of kernels run: all, or names with commas; without it the seed chooses one")

func TestDebian12sKernel(t *testing.T)        { testKernel(t, vm.Debian12, 0) }
func TestDebian13sKernel(t *testing.T)        { testKernel(t, vm.Debian13, 2) }
func TestDebian13sKernelOnARM64(t *testing.T) { testKernel(t, vm.Debian13ARM64, 4) }

// trackers are those that drover must choose by itself.
var trackers = map[vm.Kernel]string{vm.Debian12: "softdirty", vm.Debian13: "wp", vm.Debian13ARM64: "wp"}

// part is something that must work on every kernel. It leaves no workload behind, and all hosts up.
type part struct {
	name     string
	run      func(*testing.T, *site)
	before   func(*testing.T, *vm.Machine) // runs outside the machine, or is nil
	programs []string                      // beside drover
	systemd  bool
	with     []string
}

var parts = []part{
	{name: "memory", run: memoryArrivesUnchanged, programs: []string{"./testenv/victims/ring", "./testenv/victims/dirtier"}},
	{name: "rollback", run: aMoveIsRolledBack},
	{name: "limits", run: limitsHoldAfterAMove},
	{name: "network", run: aConnectionFollowsInAClusterNetwork, programs: []string{"./testenv/victims/traffic"}},
	{name: "unit", run: aHardenedUnitKeepsItsLimits, systemd: true},
	{name: "docker", run: aContainerKeepsItsProfileAndItsLimits, systemd: true, with: []string{"docker", "apparmor"}},
	{name: "local", run: localFilesComeAlong, before: theWatchReports},
	{name: "sockets", run: kernelTLSNeverGoesOnInPlainText},
	{name: "rings", run: anIdleRingMoves, programs: []string{"./testenv/victims/ledger"}},
	{name: "failover", run: aWorkloadFailsOver},
}

// chosenParts returns the parts that -parts names. Without it the seed chooses one, and offset makes that another for
// each kernel.
func chosenParts(t *testing.T, offset int) (chosen []part) {
	t.Helper()
	switch *partsFlag {
	case "":
		return testseed.Next(t, slices.Concat(parts[offset:], parts[:offset]), 1)
	case "all":
		return parts
	}
	for name := range strings.SplitSeq(*partsFlag, ",") {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if i < 0 {
			t.Fatalf("there is no part %q", name)
		}
		chosen = append(chosen, parts[i])
	}
	return chosen
}

// testKernel boots one machine, and runs the chosen parts on one cluster in it.
func testKernel(t *testing.T, k vm.Kernel, offset int) {
	chosen := chosenParts(t, offset)
	var o cluster.Options
	var names, packages []string
	for _, p := range chosen {
		names, packages = append(names, p.name), append(packages, p.programs...)
		o.With, o.Systemd = append(o.With, p.with...), o.Systemd || p.systemd
	}
	if os.Getenv(insideEnv) == "" {
		m := started(t, func() (*vm.Machine, error) {
			return vm.Start(t.Context(), os.Stderr, vm.Options{Kernel: k, Megabytes: 3072, With: o.With})
		})
		for _, p := range chosen {
			if p.before != nil {
				p.before(t, m)
			}
		}
		installPrograms(t, m, append(packages, built.Drover))
		runTests(t, m, thisPackage, "^"+t.Name()+"$", insideEnv, "-parts", strings.Join(names, ","))
		return
	}
	s := newSite(t, o, trackers[k])
	for _, p := range chosen {
		if !t.Run(p.name, func(t *testing.T) { p.run(t, s) }) {
			return // its workloads would disturb the others
		}
	}
}

// site is the cluster that the parts share.
type site struct {
	*fixture.Cluster
	tracker string
}

func newSite(t *testing.T, o cluster.Options, tracker string) *site {
	t.Helper()
	for file, want := range map[string]string{
		"/sys/kernel/mm/transparent_hugepage/enabled": "[always]",
		"/sys/module/apparmor/parameters/enabled":     "Y",
		"/sys/fs/cgroup/cgroup.subtree_control":       "cpuset cpu io memory pids",
	} {
		if have, _ := os.ReadFile(file); !strings.Contains(string(have), want) {
			t.Fatalf("%s is %q, want %q", file, have, want)
		}
	}
	if !o.Systemd {
		o.Under = []string{"choom", "-n", "-900", "--"} // as the worker's unit has it
	}
	s := &site{newCluster(t, o), tracker}
	t.Log(hosttest.Run(t, s.Alpha.Host, "uname", "-rm"))
	return s
}

// move moves a workload, and fails unless that has used the kernel's best tracker.
func (s *site) move(t *testing.T, name, to string, flags ...string) api.Migration {
	t.Helper()
	m := s.Move(t, name, to, flags...)
	t.Logf("%s paused for %s", name, m.Blackout)
	if m.Progress.Tracker != s.tracker {
		t.Errorf("the move of %s has used the tracker %q, want %q", name, m.Progress.Tracker, s.tracker)
	}
	return m
}

// expect fails the test unless a script prints these words. args become $0 and so on.
func expect(t *testing.T, m *cluster.Member, script, want string, args ...string) {
	t.Helper()
	got := hosttest.Run(t, m.Host, append([]string{"sh", "-ec", script}, args...)...)
	if got = strings.Join(strings.Fields(got), " "); got != want {
		t.Errorf("on %s, %s\nprints %q, want %q", m.Name, script, got, want)
	}
}
