package main

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"drover/internal/releases"
	"drover/testenv/rootfs"
)

// group is a name in the long tier, with its commands. docs/testing.md says what each group shows.
type group struct {
	name     string
	commands []command
}

// command is a line for sh, and the number of slices that it makes.
type command struct {
	line   string
	slices int
	split  bool // each slice has a part of the cases; otherwise each has all of them, with another seed
}

// $DROVER_SEED and $TIMEOUT are set for each slice.
const goTest = "go test -v -count 1 -vet off -ldflags -w -timeout $TIMEOUT "

func once(args string) command          { return command{goTest + args, 1, false} }
func repeat(n int, args string) command { return command{goTest + args, n, false} }
func split(n int, args string) command  { return command{goTest + args, n, true} }

func of(name string, commands ...command) group { return group{name, commands} }

const (
	engine   = "./testenv/engine "
	kube     = "./testenv/e2e/kube "
	moves    = "./testenv/e2e/moves "
	programs = "./testenv/e2e/programs "
	recovery = "./testenv/e2e/recovery "
)

// groups are the long tier, without the shares of the two rotations and the fuzz targets.
var groups = []group{
	of("sim",
		repeat(4, "./testenv/sim -run Whatever -schedules 100000 -seed $DROVER_SEED"),
		repeat(2, "./testenv/sim/leasesim -schedules 25000 -seed $DROVER_SEED"),
		repeat(2, "./testenv/sim/setsim -schedules 12500 -seed $DROVER_SEED")),
	of("mutations", split(12, "./testenv/mutations -run IsCaught -all")),
	of("damages", once("./worker/internal/snapshot/points -run DrawnDamage -damages 1000 -damage-seed $DROVER_SEED")),

	of("chaos", split(24, moves+"-run 'TestKillPoints$' -rounds 1 -stop 30s -beat 5ms")),
	of("chaos-containers",
		split(2, moves+"-run KillPointsOfAContainer -rounds 1"),
		split(2, moves+"-run KillPointsOfAQuadletContainer -rounds 1"),
		split(4, moves+"-run KillPointsOfDocker -rounds 1")),
	of("chaos-network", split(10, moves+"-run 'TestKillPoints$' -rounds 1 -network")),
	of("chaos-cold", split(3, moves+"-run KillPointsOfAColdMove -rounds 1")),
	of("soak", repeat(2, moves+"-run TestMovesUnderRandomFaults -soak 50 -beat 5ms")),
	of("crowds", once(programs+"-run AServerWithManyConnections -crowd-moves 14")),
	of("powercut", repeat(2, moves+"-run TestPowerCuts -powermoves 20 -beat 5ms")),
	of("repeats",
		once(moves+"-run TestMovesInARow -moves 100"),
		split(4, programs+"-run LikeItsSource -states 100"),
		once(programs+"-run SQLiteKeeps -state-moves 100"),
		once(programs+"-run Awkward/threads_that_end -state-moves 100"),
		once(programs+"-run ASetKeeps -set-unix -set-moves 6"),
		once(programs+"-run OnABridge -bridge-moves 8"),
		once("./worker/internal/workloads -run TakenBackTogether -cuts 25"),
		repeat(2, engine+"-run DrawnChurn -churn 100"),
		once(engine+"-run IsKilled -kills 25 -injection-kills 250")),

	of("recoveries", repeat(3, recovery+"-run TestAProtectedWorkload -recoveries 20")),
	of("failovers", repeat(4, recovery+"-run DrawnFailures -failures 25")),
	of("held-output", once(recovery+"-run TestHeldOutput -held-long -powercuts 25")),
	of("drills", once(programs+"-run 'TestDrills$' -drilled 30")),
	of("situations", once("./testenv/e2e/reasons -parallel 3 -all")),

	of("zoo",
		split(4, programs+"-parallel 3 -run 'TestZoo$/^(run|unit|crowded|hardening)$' -zoo all -zoo-rounds 2"),
		once(programs+"-run 'TestZoo$/^container$' -zoo all -zoo-rounds 2"), // not split: making the image takes minutes
		once(programs+"-run 'TestZoo$/^docker$' -zoo all -zoo-rounds 2"),
		once(programs+"-run 'TestZoo$/^kinds$' -zoo all"),
		once(programs+"-parallel 2 -run 'TestZoo$/^docker-kinds' -zoo all"),
		once(programs+"-parallel 2 -run 'TestZoo$/^compose' -zoo all")),
	of("suites", split(12, "./testenv/e2e/suites -run 'TestSuites$' -suites all")),
	of("cold-moves", once(programs+"-run 'MovesColdOrStays|AContainerMovesAndPodmanKnowsIt' -all-cold")),
	of("service-life", split(2, programs+"-run LivesThroughDrawnEvents -life-events 25")),
	of("older-systemd",
		once(programs+"-run 'HardenedService|PidsAreTaken' -older-systemd"),
		once(programs+"-parallel 2 -run 'TestZoo$/^(unit|crowded)$' -older-systemd -zoo redis,postgres,nginx -zoo-rounds 1")),
	of("newer-criu", with(rootfs.NewerCRIU,
		command{"go run ./testenv/suite core", 1, false},
		once("./testenv/engine"),
		once("./worker/internal/workloads"),
		once(programs+"-run 'ASiteOnLoopback|ASetKeeps|HardenedService|AServerWithManyConnections'"),
		once(programs+"-parallel 3 -run 'TestZoo$/^unit$' -zoo all -zoo-rounds 1"),
		once("./testenv/year -run AYear -seeds 1 -steps 150"))...),
	of("newer-docker",
		once(programs+"-run 'DockerKnowsIt|AComposeProject' -newer-docker"),
		once(programs+"-run 'DockerKnowsIt|AComposeProject' -newer-docker -time-namespaces")),
	of("docker-releases", once(programs+"-run 'DockerKnowsIt|KeepsItsAddressesAndPorts' -docker-29 alpha")),
	of("installs",
		once("./testenv/install -run 'FitTheirSystem|FromThePackageToAMove' -debian bookworm"),
		once("./testenv/install -run 'FitTheirSystem|FromThePackageToAMove' -debian trixie"),
		once("./testenv/install -run FitTheirSystem -debian bookworm -arch arm64"),
		once("./testenv/install -run FitTheirSystem -debian trixie -arch arm64"),
		once("./testenv/install -run OfAClone -debian trixie"),
		once("./testenv/install -run OfAClone -debian bookworm")),
	of("upgrades",
		once("./testenv/e2e/upgrade -run TestCoordinators -all"),
		once("./testenv/e2e/upgrade -run 'TestWorkers|SharedMemory' -all"),
		split(len(releases.Earlier), "./testenv/e2e/upgrade -run AnUpgradeOfCoordinatorsFirst -all"),
		split(len(releases.Earlier), "./testenv/e2e/upgrade -run AnUpgradeOfWorkersFirst -all"),
		once(kube+"-run AnUpgradeOfCoordinatorsFirst"),
		once(kube+"-run AnUpgradeOfWorkersFirst")),

	of("year", split(20, "./testenv/year -run AYear -seeds 20 -steps 250"),
		split(2, "./testenv/year -run AYear -manager compose -workload box -seeds 2 -steps 100"),
		command{"env DROVER_KERNEL=" + oldKernel + " " + goTest + "./testenv/year -run AYear -seeds 3 -steps 150", 3, true}),
	of("year-rush", split(4, "./testenv/year -run AYear -rush -cast cache,db,box,web,store,memo -seeds 4 -steps 250")),
	of("year-docker", split(2, "./testenv/year -run AYear -manager docker -workload box -seeds 2 -steps 100")),
	of("year-faults",
		split(3, "./testenv/mutations -run 'TestTheYearFindsOldFaults$' -year"),
		split(3, "./testenv/mutations -run OldFaultsAndPasses -year")),

	of("chaos-kube",
		split(6, kube+"-run 'TestKillPoints$' -points ."),
		once(kube+"-run TwentyPods -drains 3"),
		split(4, kube+"-run NoKillPointOfAMoveWithAClaim -points ."),
		once(kube+"-run LocalVolumesIsDrained -drains 5"),
		once(kube+"-run CSIVolumesIsDrained -drains 3"),
		split(3, kube+"-run 'TestPods$' -all"),
		split(2, kube+"-run 'TestPods$' -all -newer-containerd")),
	of("test-kernels", slices.Concat(
		onKernel("TestDebian12sKernel"), onKernel("TestDebian13sKernel"), onKernel("TestDebian13sKernelOnARM64"),
		[]command{once("./testenv/vm -run TestMovesBetweenKernels"), once("./testenv/vm -run TestTheInjectorOnARM64 -parts all")})...),
	of("pod-limits", once("./testenv/vm -run TestPodsKeepTheirClassesAndLimits")),
	of("trackers", split(4, "./testenv/vm -run DrawnProgram -programs 200")),
	of("old-kernel", command{"go run ./testenv/suite old-kernel", 1, false}),
}

// with gives all hosts of the commands an extra.
func with(extra string, all ...command) []command {
	for i := range all {
		all[i].line = "env " + rootfs.WithEnv + "=" + extra + " " + all[i].line
	}
	return all
}

// onKernel returns the commands for all parts of a kernel's test. The parts of the second need systemd.
func onKernel(test string) []command {
	run := "./testenv/vm -run '^" + test + "$' -parts "
	return []command{once(run + "memory,rollback,limits,network,failover"), once(run + "unit,docker")}
}

// allSlices returns the long tier.
func allSlices(packages []goPackage) (all []slice, err error) {
	hosts, races := of("hosts"), of("races")
	for share := range shares {
		hosts.commands = append(hosts.commands, command{fmt.Sprint("go run ./testenv/suite -record share ", share+1), 1, false})
	}
	for share := range raceShares {
		races.commands = append(races.commands, command{fmt.Sprint("go run ./testenv/suite race ", share+1), 1, false})
	}
	for _, g := range append([]group{hosts, races}, groups...) {
		all = append(all, g.slices()...)
	}
	fuzz, err := fuzzSlices(packages)
	return append(all, fuzz...), err
}

func (g group) slices() (all []slice) {
	for _, c := range g.commands {
		for i := range c.slices {
			one := slice{name: fmt.Sprintf("%s/%d", g.name, len(all)+1), command: c.line}
			if c.split {
				one.part = fmt.Sprintf("%d/%d", i+1, c.slices)
			}
			all = append(all, one)
		}
	}
	return placed(all)
}

// fuzzSlices returns a slice for each fuzz target.
func fuzzSlices(packages []goPackage) (all []slice, err error) {
	for _, p := range packages {
		tests, err := p.tests()
		if err != nil {
			return nil, err
		}
		for _, t := range filter(tests, func(t hostTest) bool { return strings.HasPrefix(t.name, "Fuzz") }) {
			all = append(all, slice{name: path.Join("fuzz", t.pkg, t.name), command: fmt.Sprintf("go test ./%s -run '^%s$' -fuzz '^%[2]s$' -fuzztime 20s", t.pkg, t.name)})
		}
	}
	return placed(all), nil
}

func placed(group []slice) []slice {
	for i := range group {
		group[i].place = float64(i) / float64(len(group))
	}
	return group
}
