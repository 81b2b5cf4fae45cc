package main

import (
	"slices"

	"drover/internal/errs"
)

// testList names tests on hosts by package; nil stands for all of a package.
type testList map[string][]string

// coreTests are the tests on hosts that `make test` runs. They have to fit its eight minutes.
var coreTests = testList{
	"testenv/e2e/moves": {
		"TestADatabaseMovesAndAHostIsDrained",
		"TestAMoveIsUndoneWhenTheTargetsHostDies", // ABORT and RECLAIM
	},
	"testenv/e2e/networks": {"TestConnectionsSurviveMovesBetweenSubnets"},
	"testenv/e2e/programs": {
		"TestAContainerMovesAndDockerKnowsIt",
		"TestAContainerMovesAndPodmanKnowsIt",
		"TestAServiceMovesToTheSystemdOfAnotherHost",
		"TestFinalStates",
		"TestTheLifeOfAWorkload", // with an adopted process
	},
	"testenv/e2e/recovery":           {"TestAProtectedWorkloadComesBackWhenItsHostDies"},
	"worker/internal/driver/drivers": {"TestThePodDriverKeepsTheContract"},
	"testenv/engine":                 {"TestRealEngineKeepsTheContract"},

	// These have unit tests, but import the test bed.
	"testenv/built":               nil,
	"testenv/patchday":            nil,
	"testenv/release/kept":        nil,
	"testenv/rootfs":              nil,
	"testenv/suite":               nil,
	"worker/internal/doctor":      nil,
	"worker/internal/tree/probe":  nil,
	"worker/internal/keeper/pid1": nil,
}

// fixedTests are in every run of `.ci/run`, however long they take.
var fixedTests = testList{
	"testenv/e2e/moves":   {"TestKillPoints"}, // each turn takes the next few
	"testenv/e2e/races":   nil,
	"testenv/e2e/upgrade": {"TestCoordinatorsAreUpgradedFirst"}, // a fresh clone compiles the last release for it
}

// raceTests run with the race detector in every run of `.ci/run`. Their packages have the flag -races for that.
var raceTests = testList{"worker/internal/workloads": nil}

// oldKernel is the oldest kernel of Debian's that drover supports.
const oldKernel = "6.1"

// oldKernelTests run in the long tier with the code paths of oldKernel too. They reach the fallbacks, and ask for no
// feature of a newer kernel.
var oldKernelTests = testList{
	"testenv/e2e/moves":    {"TestADatabaseMovesAndAHostIsDrained", "TestAMoveIsUndoneWhenTheTargetsHostDies"},
	"testenv/e2e/networks": {"TestConnectionsSurviveMovesBetweenSubnets"},
	"testenv/e2e/programs": {
		"TestAContainerMovesAndDockerKnowsIt",
		"TestAHardenedServiceIsRestoredDrilledAndRecovered",
		"TestTheLifeOfAWorkload",
	},
	"testenv/e2e/recovery": {"TestALeaseFreezesThawsAndFailsOver", "TestAProtectedWorkloadComesBackWhenItsHostDies"},
}

// aloneTests run with no other test beside them, because each keeps two cores busy and has deadlines.
var aloneTests = testList{
	"testenv/e2e/kube": {"TestADrainOfTwentyPodsLosesNoWrite"},
	"testenv/install":  {"TestTheManualLeadsThroughPatchDay"},
}

// longTests run only as slices of the long tier, because each takes longer than a share of the rotation.
var longTests = testList{
	"testenv/vm": {"TestPodsKeepTheirClassesAndLimits"},
	"testenv/e2e/kube": {
		"TestADatabaseOnCSIVolumesIsDrainedUnderLoad", // it builds csi-provisioner
		"TestPodsOutliveAnUpgradeOfCoordinatorsFirst",
		"TestPodsOutliveAnUpgradeOfWorkersFirst",
	},
	"testenv/e2e/upgrade": {"TestEveryKindOutlivesAnUpgradeOfCoordinatorsFirst", "TestEveryKindOutlivesAnUpgradeOfWorkersFirst"},
	"testenv/install":     {"TestThePackagesOfACloneDoTheThreeJobs"}, // it builds CRIU
}

func (l testList) has(t hostTest) bool {
	names, has := l[t.pkg]
	return has && (names == nil || slices.Contains(names, t.name))
}

// check fails if the list names a test that does not exist.
func (l testList) check(all []hostTest) error {
	for pkg, names := range l {
		of := filter(all, func(t hostTest) bool { return t.pkg == pkg })
		missing := filter(names, func(name string) bool {
			return !slices.ContainsFunc(of, func(t hostTest) bool { return t.name == name })
		})
		if len(of) == 0 || len(missing) > 0 {
			return errs.New(errs.NotFound, "%s has no tests on hosts %v", pkg, missing).WithNext("correct testenv/suite/lists.go")
		}
	}
	return nil
}

// inCore reports whether `make test` runs a test. Of the raceTests it runs the cheap ones, without the detector.
func (rec record) inCore(t hostTest) bool {
	detected := t
	detected.race = true
	return coreTests.has(t) || raceTests.has(t) && rec[detected.String()].seconds <= cheapSeconds
}

// mayRotate reports whether no list keeps the test in every run.
func mayRotate(t hostTest) bool { return !coreTests.has(t) && !fixedTests.has(t) && !raceTests.has(t) }

// listedForCI returns the tests that the lists add to `make test` in every run of `.ci/run`.
func listedForCI(all []hostTest) []hostTest {
	withRace := filter(all, raceTests.has)
	for i := range withRace {
		withRace[i].race = true
	}
	return append(filter(all, fixedTests.has), withRace...)
}
