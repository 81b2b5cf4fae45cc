package main

import "slices"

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
	"testenv/e2e/recovery": {"TestAProtectedWorkloadComesBackWhenItsHostDies"},
	"worker/driver/kinds":  {"TestThePodDriverKeepsTheContract"},
	"testenv/engine":       {"TestRealEngineKeepsTheContract"},

	// These have unit tests, but import the test bed.
	"testenv/built":        nil,
	"testenv/patchday":     nil,
	"testenv/release/kept": nil,
	"testenv/rootfs":       nil,
	"testenv/suite":        nil,
	"worker/doctor":        nil,
	"worker/probe":         nil,
	"worker/keeper/pid1":   nil,

	"worker/network/firewall": {"TestALostProbeRefusesItsPortOnce", "TestWhatFollowsFromADifferenceAndTheDecisionsAboutIt"},
}

// raceTests run with the race detector in `make e2e`. Their packages have the flag -races for that. `make test` runs
// them without it, except the slowRaceTests.
var raceTests = testList{"worker/service": nil}

// slowRaceTests take over five seconds each.
var slowRaceTests = testList{
	"worker/service": {
		"TestAConnectionOutlivesTheDeathOfWhoHeldIt",
		"TestAConnectionOutlivesTheMoveOfItsAddress",
		"TestADrillTouchesNothing",
		"TestADumpIsSeenThroughWhoseWorkerHasDied",
		"TestAPointAfterAFailedFreezeIsTheTree",
		"TestARestoreTakesItsFilesBackToTheCheckpoint",
		"TestARestoreWhoseWorkerDiesChangesNoFile",
		"TestARestoredTreeSaysThatItsMemoryDoesNotCome",
		"TestATreeGoesOnFromARestorePoint",
		"TestATreeThatCannotBeDumpedLazilyGetsPoints",
		"TestATreeThatIsStoppedHasOneLock",
		"TestATreeThatLivesElsewhereByNowStandsStillUntilItsWorkloadIsGivenBack",
		"TestAnEncryptedPointSaysNothingAndIsRestored",
		"TestEveryFinalStateOfACheckpointAndARestore",
		"TestTheImagesStayOfATreeThatMayDie",
		"TestTreesAreTakenBackWithTheFileSystemsOfTheirHost",
		"TestTreesThatAreTakenBackTogetherDoNotContradictEachOther",
		"TestWhatAHostHasInAVolumesPlaceComesBack",
	},
}

// oldKernel is the oldest kernel of Debian's that drover supports.
const oldKernel = "6.1"

// oldKernelTests also run with the code paths of oldKernel. They reach the fallbacks, and ask for no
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

// slowTests take about two minutes or more beside others, with what they download and build on a fresh machine. One of
// them would take a run of CI over its time, so QUICK=1 leaves them out.
var slowTests = testList{
	"testenv/e2e/compose":     nil,
	"testenv/e2e/hostaddress": nil,
	"testenv/e2e/kube":        nil,
	"testenv/e2e/stock":       nil,
	"testenv/vm":              nil,

	"testenv/e2e/networks": {"TestAnAdoptedServicePublishesItsPort"},
	"testenv/e2e/programs": {
		"TestAComposeProjectMovesAsASet",
		"TestAColdMemberStartsBesideItsLiveServer",
		"TestADrillRehearsesTheNextStart",
		"TestAPointThatCannotBeRestoredIsReportedAndItsSetStartsOnItsFiles",
		"TestAContainerAndAUnitMoveLiveAndCold",
		"TestADatabaseLivesThroughDrawnEvents",
		"TestAHardenedServiceMovesAndIsConfinedAsBefore",
		"TestContainersOnABridgeStayTogether",
		"TestJobsAndStartFilesFollowTheirService",
		"TestLiveAndColdMembersShareAnAddress",
		"TestTheMembersOfAProjectFollowCompose",
		"TestTheUnitOfAProjectFollowsIt",
		"TestWhatKeepsAServiceFromStartingLetsPackagesBeAndIsRepaired",
	},
	"testenv/e2e/races": {"TestAClusterDoesManyThingsAtOnceWithoutARace"},
	"testenv/e2e/servers": {
		"TestAProgramFindsDrawnData",
		"TestAServerWithApplicationsInOptAndInHomes",
		"TestAServerWithSambaAndCompose",
		"TestAServerWithWebMailAndDNS",
	},
	"testenv/e2e/site": {
		"TestABareHostIsPreparedForASite",
		"TestTheManualLeadsASiteToABareHost",
		"TestThePointsOfALoadedSiteAreOfOneInstant",
	},
	"testenv/e2e/upgrade": {
		"TestAContainerGetsANewKeeperByItself",
		"TestEveryKindOutlivesAnUpgradeFrom010",
		"TestEveryKindOutlivesAnUpgradeFrom020",
		"TestEveryKindOutlivesAnUpgradeFrom030",
		"TestEveryKindOutlivesAnUpgradeOfCoordinatorsFirst",
		"TestEveryKindOutlivesAnUpgradeOfWorkersFirst",
		"TestHeldOutputGoesOnAfterAnOldKeeper",
		"TestKeepersOfOldReleases",
	},
	"testenv/e2e/watching": {
		"TestThePageAdoptsMovesAndMaintainsASetOfUnits",
		"TestThePageFinishesWhatItStarts",
		"TestThePageTakesAWorkloadThroughItsLife",
	},
	"testenv/install": {
		"TestTheManualLeadsOutOfDrover",
		"TestTheManualLeadsThroughPatchDay",
		"TestThePackagesOfACloneDoTheThreeJobs",
	},
	"testenv/testbed": {"TestTheREADMELeadsThroughTheThreeJobs"},
	"testenv/year":    {"TestAYearOfOperations"},
}

// jobOnlyTests are left to their jobs.
var jobOnlyTests = testList{
	"testenv/vm": {"TestPodsKeepTheirClassesAndLimits"}, // over 20 minutes of emulation, on an idle machine
}

func (l testList) has(t hostTest) bool {
	names, has := l[t.pkg]
	return has && (names == nil || slices.Contains(names, t.name))
}

// inCore reports whether `make test` runs a test.
func inCore(t hostTest) bool { return coreTests.has(t) || raceTests.has(t) && !slowRaceTests.has(t) }
