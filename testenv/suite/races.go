package main

import (
	"context"
	"slices"
	"strings"
)

// wholeUpTo is the number of test files up to which a package's tests stay in one shard, so that it is linked once.
const wholeUpTo = 8

// slowWithRace names tests that the race detector slows down to 20 s or more. QUICK=1 leaves them out.
var slowWithRace = []string{
	"TestACopyGoesOnAfterAnOutageAndThenSendsOnlyChanges",
	"TestAFetchThatIsThrottledKeepsWhatItHas",
	"TestALogWhoseBoundsLackItsEndDoesNotOpenIfAPageHasLostEntries",
	"TestAPlanDrillsAtEachTick",
	"TestAProtectedWorkloadHasPointsOnAnotherHostWhereverItIs",
	"TestASenderKeepsToItsMemory",
	"TestAnInventoryFollowsItsCopyAndUnpackMakesTheOriginal",
	"TestNoChangeIsMissed",
	"TestOneHostCannotBlindThoseWhoAskForAll",
	"TestSmallChangesCostLittleAndSurvivePruningAndCopying",
	"TestTheSwitchedFaultsAreOfFilesAsTheyAreAndCanBeDrawn",
	"TestWhereverAByteHasChangedTheNodeDoesNotStartOrLosesNothing",
	"TestWhoFollowsOutputHearsThatItsHostIsSilentAndThatTheWorkloadWasRecovered",
}

// race runs the shard's unit tests with the race detector.
func (s suite) race(ctx context.Context, r *results) error {
	tests, err := s.unitTestsToRace()
	if err != nil {
		return err
	}
	var names []string
	for _, t := range tests {
		names = append(names, t.name)
	}
	packages := filter(s.packages, func(p goPackage) bool {
		return slices.ContainsFunc(tests, func(t hostTest) bool { return t.pkg == p.name() })
	})
	if len(packages) == 0 {
		return nil
	}
	// One argument may have 128 KiB, which the names of all tests exceed.
	if s.shard.of <= 1 && !s.quick {
		return runUnits(ctx, r, packages, true)
	}
	if s.shard.of <= 1 {
		return runUnits(ctx, r, packages, true, "-skip", "^("+strings.Join(slowWithRace, "|")+")$")
	}
	return runUnits(ctx, r, packages, true, "-run", "^("+strings.Join(names, "|")+")$")
}

// unitTestsToRace returns the shard's tests of the packages that start goroutines.
func (s suite) unitTestsToRace() (chosen []hostTest, err error) {
	for _, p := range concurrentPackages(s.packages) {
		tests, err := p.tests()
		if err != nil {
			return nil, err
		}
		for _, t := range tests {
			key := t.file
			if len(p.TestGoFiles)+len(p.XTestGoFiles) <= wholeUpTo {
				key = t.pkg
			}
			leftOut := s.quick && slices.Contains(slowWithRace, t.name)
			if !leftOut && s.shard.has(key) {
				chosen = append(chosen, t)
			}
		}
	}
	return chosen, nil
}
