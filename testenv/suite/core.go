package main

import (
	"slices"

	"drover/internal/errs"
)

// coreTests names, by package, the tests on hosts that `make test` runs; nil stands for all. They have to fit its ten
// minutes. Every other test on hosts is run by `.ci/run`, unless it is one of slowTests.
var coreTests = map[string][]string{
	"testenv/e2e/moves": {
		"TestADatabaseMovesWithItsFiles",
		"TestADrainMovesWhatCanMoveAndNamesTheRest",
		"TestASourceGoesOnWhenTheTargetsHostDiesBeforeTheVerdict", // ABORT
		"TestATreeIsReclaimedWhenItsNewHostHasRebooted",           // RECLAIM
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
	"testenv/e2e/upgrade":            {"TestCoordinatorsAreUpgradedFirst"},
	"worker/internal/driver/drivers": {"TestThePodDriverKeepsTheContract"},
	"testenv/engine":                 {"TestRealEngineKeepsTheContract"},

	// These have unit tests, but import the test bed.
	"testenv/patchday":           nil,
	"testenv/release/kept":       nil,
	"testenv/rootfs":             nil,
	"testenv/suite":              nil,
	"worker/doctor":              nil,
	"worker/internal/tree/probe": nil,
	"worker/keeper/pid1":         nil,
	"worker/workloads":           nil,
}

func hasCoreTests(p goPackage) bool {
	_, has := coreTests[p.name()]
	return has
}

// chooseFor returns the tests of the stage core, slow or rest.
func chooseFor(stage string, all []hostTest) ([]hostTest, error) {
	chosen, err := choose(all, coreTests, stage == "core")
	if err != nil || stage == "core" {
		return chosen, err
	}
	return choose(chosen, slowTests, stage == "slow")
}

// choose returns the tests that are in the list, or those that are not. It fails if the list names a test that does
// not exist.
func choose(all []hostTest, list map[string][]string, listed bool) ([]hostTest, error) {
	for pkg, names := range list {
		of := filter(all, func(t hostTest) bool { return t.pkg.name() == pkg })
		missing := filter(names, func(name string) bool {
			return !slices.ContainsFunc(of, func(t hostTest) bool { return t.name == name })
		})
		if len(of) == 0 || len(missing) > 0 {
			return nil, errs.New(errs.NotFound, "%s has no tests on hosts %v", pkg, missing).WithNext("correct the lists in testenv/suite")
		}
	}
	return filter(all, func(t hostTest) bool {
		names, has := list[t.pkg.name()]
		return listed == (has && (names == nil || slices.Contains(names, t.name)))
	}), nil
}
