package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"drover/testenv/built"
	"drover/testenv/rootfs"
	"drover/testenv/testseed"
)

// job is a name for long tests. docs/testing.md says what each job shows.
type job struct {
	name   string
	weight int  // how often a soak draws it, compared with the others; a job with 0 has a target in the Makefile
	paired bool // a run needs about one core, because it waits much or does one thing at a time; two go side by side
	runs   []run
}

// run is a command line of a job. It should take about ten minutes on two cores.
type run struct {
	name string // that of its job, a slash, and a number
	line string // for sh; $DROVER_SEED stands for the seed
}

const (
	runTimeout = "-timeout 45m"
	goTest     = "go test -v -count 1 -vet off -ldflags -w " + runTimeout + " "
	goSuite    = "go run ./testenv/suite "

	engine   = "./testenv/engine "
	kube     = "./testenv/e2e/kube "
	moves    = "./testenv/e2e/moves "
	programs = "./testenv/e2e/programs "
	recovery = "./testenv/e2e/recovery "

	fuzzJob    = "fuzz"
	fuzzWeight = 40 // its runs are short
)

// jobs are all but the fuzzers, which allJobs finds in the source.
var jobs = []job{
	newJob("races", 2, raceShards(4)),
	newJob("sim", 4,
		repeat(4, "./testenv/sim -run Whatever -schedules 100000 -seed $DROVER_SEED"),
		repeat(2, "./testenv/sim/leasesim -schedules 25000 -seed $DROVER_SEED"),
		repeat(2, "./testenv/sim/setsim -schedules 12500 -seed $DROVER_SEED")),
	newJob("mutations", 2, split(12, "./testenv/mutations -run IsCaught -all")),
	newJob("damages", 1, once("./worker/points -run DrawnDamage -damages 1000 -damage-seed $DROVER_SEED")),

	pairedJob("chaos", 20, split(24, moves+"-run 'TestKillPoints$' -rounds 1 -stop 30s -beat 5ms")),
	pairedJob("chaos-containers", 5,
		split(2, moves+"-run KillPointsOfAContainer -rounds 1"),
		split(2, moves+"-run KillPointsOfAQuadletContainer -rounds 1"),
		split(4, moves+"-run KillPointsOfDocker -rounds 1")),
	pairedJob("chaos-network", 4, split(10, moves+"-run 'TestKillPoints$' -rounds 1 -network")),
	pairedJob("chaos-cold", 2, split(3, moves+"-run KillPointsOfAColdMove -rounds 1")),
	newJob("random-faults", 2, repeat(2, moves+"-run TestMovesUnderRandomFaults -soak 50 -beat 5ms")),
	newJob("crowds", 1, once(programs+"-run AServerWithManyConnections -crowd-moves 14")),
	newJob("powercut", 2, repeat(2, moves+"-run TestPowerCuts -powermoves 20 -beat 5ms")),
	pairedJob("repeats", 4,
		once(moves+"-run TestMovesInARow -moves 100"),
		split(4, programs+"-run LikeItsSource -states 100"),
		once(programs+"-run SQLiteKeeps -state-moves 100"),
		once(programs+"-run Awkward/threads_that_end -state-moves 100"),
		once(programs+"-run ASetKeeps -set-unix -set-moves 6"),
		once(programs+"-run OnABridge -bridge-moves 8"),
		once("./worker/service -run TakenBackTogether -cuts 25"),
		repeat(2, engine+"-run DrawnChurn -churn 100"),
		once(engine+"-run IsKilled -kills 25 -injection-kills 250")),

	pairedJob("recoveries", 2, repeat(3, recovery+"-run TestAProtectedWorkload -recoveries 20")),
	pairedJob("failovers", 3, repeat(4, recovery+"-run DrawnFailures -failures 25")),
	newJob("held-output", 1, once(recovery+"-run TestHeldOutput -held-long -powercuts 25")),
	newJob("drills", 1, once(programs+"-run 'TestDrills$' -drilled 30")),
	newJob("situations", 1, once("./testenv/e2e/reasons -parallel 3 -all")),

	newJob("zoo", 3,
		split(4, programs+"-parallel 3 -run 'TestZoo$/^(run|unit|crowded|hardening)$' -zoo all -zoo-rounds 2"),
		once(programs+"-run 'TestZoo$/^container$' -zoo all -zoo-rounds 2"), // not split: making the image takes minutes
		once(programs+"-run 'TestZoo$/^docker$' -zoo all -zoo-rounds 2"),
		once(programs+"-run 'TestZoo$/^kinds$' -zoo all"),
		once(programs+"-parallel 2 -run 'TestZoo$/^docker-kinds' -zoo all"),
		once(programs+"-parallel 2 -run 'TestZoo$/^compose' -zoo all")),
	newJob("suites", 14, split(12, "./testenv/e2e/suites -run 'TestSuites$' -suites all")),
	newJob("cold-moves", 1, once(programs+"-run 'MovesColdOrStays|AContainerMovesAndPodmanKnowsIt' -all-cold")),
	newJob("service-life", 2, split(2, programs+"-run LivesThroughDrawnEvents -life-events 25")),
	newJob("older-systemd", 1,
		once(programs+"-run 'HardenedService|PidsAreTaken' -older-systemd"),
		once(programs+"-parallel 2 -run 'TestZoo$/^(unit|crowded)$' -older-systemd -zoo redis,postgres,nginx -zoo-rounds 1")),
	newJob("newer-criu", 1, with(rootfs.WithEnv+"="+rootfs.NewerCRIU,
		[]string{goSuite + "core"},
		once("./testenv/engine"),
		once("./worker/service"),
		once(programs+"-run 'ASiteOnLoopback|ASetKeeps|HardenedService|AServerWithManyConnections'"),
		once(programs+"-parallel 3 -run 'TestZoo$/^unit$' -zoo all -zoo-rounds 1"),
		once("./testenv/year -run AYear -seeds 1 -steps 150"))),
	newJob("newer-docker", 1,
		once(programs+"-run 'DockerKnowsIt|AComposeProject' -newer-docker"),
		once(programs+"-run 'DockerKnowsIt|AComposeProject' -newer-docker -time-namespaces")),
	newJob("docker-releases", 1, once(programs+"-run 'DockerKnowsIt|KeepsItsAddressesAndPorts' -docker-29 alpha")),
	newJob("installs", 0,
		once("./testenv/install -run 'FitTheirSystem|FromThePackageToAMove' -debian bookworm"),
		once("./testenv/install -run 'FitTheirSystem|FromThePackageToAMove' -debian trixie"),
		once("./testenv/install -run FitTheirSystem -debian bookworm -arch arm64"),
		once("./testenv/install -run FitTheirSystem -debian trixie -arch arm64"),
		once("./testenv/install -run OfAClone -debian trixie"),
		once("./testenv/install -run OfAClone -debian bookworm")),
	newJob("upgrades", 1,
		once("./testenv/e2e/upgrade -skip EveryKind"),
		once("./testenv/e2e/upgrade -run AnUpgradeFrom"),
		once("./testenv/e2e/upgrade -run AnUpgradeOfCoordinatorsFirst"),
		once("./testenv/e2e/upgrade -run AnUpgradeOfWorkersFirst"),
		once(kube+"-run AnUpgradeOfCoordinatorsFirst"),
		once(kube+"-run AnUpgradeOfWorkersFirst")),

	pairedJob("year", 110, split(20, "./testenv/year -run AYear -seeds 20 -steps 250"),
		split(2, "./testenv/year -run AYear -manager compose -workload box -seeds 2 -steps 100"),
		with(built.KernelEnv+"="+oldKernel, split(3, "./testenv/year -run AYear -seeds 3 -steps 150"))),
	newJob("year-rush", 15, split(4, "./testenv/year -run AYear -rush -cast cache,db,box,web,store,memo -seeds 4 -steps 250")),
	newJob("year-docker", 8, split(2, "./testenv/year -run AYear -manager docker -workload box -seeds 2 -steps 100")),
	pairedJob("year-faults", 1,
		split(3, "./testenv/mutations -run 'TestTheYearFindsOldFaults$' -year"),
		split(3, "./testenv/mutations -run OldFaultsAndPasses -year")),

	newJob("chaos-kube", 4,
		split(6, kube+"-run 'TestKillPoints$' -points ."),
		once(kube+"-run TwentyPods -drains 3"),
		split(4, kube+"-run NoKillPointOfAMoveWithAClaim -points ."),
		once(kube+"-run LocalVolumesIsDrained -drains 5"),
		once(kube+"-run CSIVolumesIsDrained -drains 3"),
		split(3, kube+"-run 'TestPods$' -all"),
		split(2, kube+"-run 'TestPods$' -all -newer-containerd")),
	newJob("kernels", 0,
		onKernel("TestDebian12sKernel"), onKernel("TestDebian13sKernel"), onKernel("TestDebian13sKernelOnARM64"),
		once("./testenv/vm -run TestEveryFieldOfDebiansKernels"),
		once("./testenv/vm -run TestMovesBetweenKernels"),
		once("./testenv/vm -run TestTheInjectorOnARM64 -parts all")),
	newJob("pod-limits", 0, once("./testenv/vm -run TestPodsKeepTheirClassesAndLimits")),
	newJob("trackers", 1, split(4, "./testenv/vm -run DrawnProgram -programs 200")),
	newJob("old-kernel", 1, []string{goSuite + "old-kernel"}),
}

func newJob(name string, weight int, lines ...[]string) job {
	j := job{name: name, weight: weight}
	for i, line := range slices.Concat(lines...) {
		j.runs = append(j.runs, run{fmt.Sprintf("%s/%d", name, i+1), line})
	}
	return j
}

func pairedJob(name string, weight int, lines ...[]string) job {
	j := newJob(name, weight, lines...)
	j.paired = true
	return j
}

// once returns the line of `go test` with these arguments.
func once(args string) []string { return []string{goTest + args} }

// repeat returns that line n times. Each gets another seed.
func repeat(n int, args string) []string { return slices.Repeat(once(args), n) }

// split returns n lines that each run a part of the test's cases.
func split(n int, args string) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf("%s=%d/%d %s%s", testseed.PartEnv, i+1, n, goTest, args))
	}
	return lines
}

// with sets a variable, given as NAME=VALUE, for the lines.
func with(variable string, lines ...[]string) []string {
	all := slices.Concat(lines...)
	for i := range all {
		all[i] = variable + " " + all[i]
	}
	return all
}

// onKernel returns the lines for all parts of a kernel's test. The parts of the second need systemd.
func onKernel(test string) []string {
	args := "./testenv/vm -run '^" + test + "$' -parts "
	return slices.Concat(once(args+"memory,rollback,limits,network,local,failover"), once(args+"unit,docker"))
}

// raceShards returns the lines that run all unit tests with the race detector.
func raceShards(n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf("%s-shard %d/%d race", goSuite, i+1, n))
	}
	return lines
}

// allJobs returns the jobs, and one more with a run for each fuzz target.
func allJobs(packages []goPackage) ([]job, error) {
	fuzz := job{name: fuzzJob, weight: fuzzWeight}
	for _, p := range packages {
		tests, err := p.tests()
		if err != nil {
			return nil, err
		}
		for _, t := range filter(tests, func(t hostTest) bool { return strings.HasPrefix(t.name, "Fuzz") }) {
			line := fmt.Sprintf("go test ./%s -run '^%s$' -fuzz '^%[2]s$' -fuzztime 20s", t.pkg, t.name)
			fuzz.runs = append(fuzz.runs, run{path.Join(fuzzJob, t.pkg, t.name), line})
		}
	}
	return filter(append(slices.Clone(jobs), fuzz), func(j job) bool { return len(j.runs) > 0 }), nil
}
