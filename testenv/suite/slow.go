package main

// slowTests names, by package, the tests on hosts that do not fit the half hour of `.ci/run`: the short forms of drawn
// tests, the long walks through the manual, and those that combine features which have tests of their own. `make test-slow`
// runs them, and is part of `make test-long`.
var slowTests = map[string][]string{
	"testenv/e2e/moves": {
		"TestATreeThatIsStillFilledIn",
		"TestAWorkerComesBackWhileAKeeperIsStopped",
		"TestCopyingLeavesTheProcessorsToOthers",
		"TestEveryMoveSaysHowFarItsPredictionWasOff",
		"TestKillPointsOfAColdMove",
		"TestKillPointsOfAContainer",
		"TestKillPointsOfDocker",
		"TestMovesInARowLeaveNothingBehind",
		"TestMovesUnderRandomFaults",
		"TestPowerCuts",
		"TestTwoHostsAreDrainedByLabelAndGetTheirWorkloadsBack",
		"TestWhatIsTakenFromATreeIsGivenBack",
		"TestWhoeverDiesOneCopyLivesOn",
	},
	"testenv/e2e/networks": {
		"TestAServiceAndAContainerMoveWithTheirAddresses",
		"TestClientsFindARecoveredWorkloadInAnotherSubnet",
	},
	"testenv/e2e/programs": {
		"TestAComposeProjectIsNotCreatedAnewOnItsFormerHost",
		"TestAComposeProjectMovesAsASet",
		"TestAContainerIsDrilledRecoveredAndRestored",
		"TestAContainerIsFollowedThroughRestartsAndReboots",
		"TestAContainerOfDockerDoesNotWakeFromItsSleep",
		"TestAContainerOfDockerLivesThroughMonths",
		"TestAContainerTakesItsQuadletUnitAlong",
		"TestACopyThatIsLeftFenced",
		"TestADatabaseLivesThroughDrawnEvents",
		"TestAHardenedServiceIsRestoredDrilledAndRecovered",
		"TestAHostsServicesAreFoundAndAdopted",
		"TestAProtectedServiceStartsOnItsOwnerAndNowhereElse",
		"TestAServiceIsRecoveredOnAHostWithNewerLibrariesAndWithoutItsUnit",
		"TestAServiceWhosePidsAreTakenLeadsNobodyToAStranger",
		"TestAServiceWithPrivateIPCKeepsItsSystemVMemory",
		"TestASetKeepsWhatTiesItsMembers",
		"TestASiteOnLoopbackIsDrainedUnderLoad",
		"TestATakeoverKeepsAServicesLogsAndItsReload",
		"TestAUnitThatIsStoppedOrForgottenIsItsManagersAgain",
		"TestAWorkerOfTheLeastMovesTrees",
		"TestAdoptedTreesOutliveARollingUpgrade",
		"TestAwkwardStates",
		"TestConfigurationIsComparedAndMovesAlong",
		"TestConnectionsThatCannotMoveAreMadeAnewOrReset",
		"TestContainersOnABridgeStayTogether",
		"TestDebiansPostgreSQLMovesUnchangedAndKeepsItsGuard",
		"TestNoKindOfWorkloadWakesFromItsSleep",
		"TestProgramsMove",
		"TestSharedMemoryAmongTheHostsMovesAndNoOtherProgramsDoes",
		"TestWorkloadsOfTheLastReleaseBecomeServices",
		"TestZoo",
	},
	"testenv/e2e/recovery": {
		"TestADatabaseComesBackFromTheBucket",
	},
	"testenv/e2e/upgrade": {
		"TestCoordinatorsOfOlderReleasesAreUpgradedFirst",
		"TestSharedMemoryMovesBetweenReleases",
		"TestWorkersAreUpgradedFirst",
	},
	"testenv/e2e/watching": {
		"TestThePageTakesAWorkloadThroughItsLife",
	},
	"testenv/engine": {
		"TestSignalsThatCannotBeBlockedHarmNoDump",
		"TestTrackersUnderDrawnChurn",
	},
	"testenv/install": {
		"TestTheManualLeadsThroughEachDisaster",
		"TestTheManualLeadsThroughPatchDay",
		"TestThePackageTakesOverWhatWasCopiedByHand",
	},
	"testenv/year": {
		"TestAYearOfOperations",
	},
}
