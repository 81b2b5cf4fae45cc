package programs

import (
	"regexp"
	"testing"
)

func TestTreesGoOnAsTheyWere(t *testing.T) {
	inTurn(t, newCluster(t, "counter", "waiter"), []subtest{
		{"no call ends while its memory is filled in", noCallEndsWhileMemoryIsFilledIn},
		{"what was stopped before stays stopped", stoppedProcessStaysStopped},
		{"a source that is left stopped is fenced", stoppedSourceIsFenced},
		{"syslog messages are in the output wherever it runs", syslogMessagesAreInTheOutput},
		{"a lease, own terminals and watches on an overlay move", touchyStateMoves},
		{"followed output goes on over moves", followedOutputGoesOn},
	})
}

func TestObstaclesAreNamedAndHarmNothing(t *testing.T) {
	inTurn(t, newCluster(t, "counter", "httpd"), []subtest{
		{"what is being moved is left alone", movingWorkloadIsLeftAlone},
		{"the doctor says how to mend what cannot move", doctorSaysHowToMend},
		{"users are compared by name", usersAreComparedByName},
		{"a restart keeps to its data", restartKeepsToItsData},
	})
}

func TestWorkloadsAreDefinedAndEntered(t *testing.T) {
	inTurn(t, newCluster(t), []subtest{
		{"definitions are applied and written back", definitionsAreApplied},
		{"a read-only volume stays so", aReadOnlyVolumeStaysSo},
		{"closed files move", closedFilesMove},
		{"an open exec disturbs neither points nor moves", openExecDisturbsNothing},
	})
}

func TestRootsAndDirectoriesComeAlong(t *testing.T) {
	inTurn(t, newCluster(t), []subtest{
		{"a root from an image", rootFromAnImageMoves},
		{"a root that the target lacks", rootComesAlong},
		{"points follow a tree into new directories", pointsFollowIntoNewDirectories},
	})
}

func TestUnitsAreTakenOverAndGivenBack(t *testing.T) {
	// systemd starts and stops units of its own at any time, so only what names drover or a service's program counts.
	ours := regexp.MustCompile(`(?i)drover|criu|python|sleep`)
	inTurn(t, unitCluster(t), []subtest{
		{"a workload outlives the crash of a worker that systemd starts again", workloadOutlivesItsWorkersCrash},
		{"a takeover keeps a service's logs and its reload", takeoverKeepsLogsAndReload},
		{"a service that systemd has started again is not recovered beside it", restartedServiceIsNotRecovered},
		{"a unit that is stopped or forgotten is its manager's again", forgottenUnitIsItsManagersAgain},
	}, func(line string) bool { return !ours.MatchString(line) })
}
