package main

import (
	"context"
	"hash/crc32"
	"path"
	"slices"
	"strings"
)

const (
	// raceShares is the number of turns in which the unit tests run once with the race detector.
	raceShares = 4
	// wholeUpTo is the number of test files up to which a package's tests stay in one share, so that it is linked once.
	wholeUpTo = 8
	// changedUnits limits the packages and test files that a turn adds to its share because they have changed.
	changedUnits = 10
)

// slowWithRace names tests that the race detector slows down to 20 s or more. Only the long tier runs them with it.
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

// raceUnit holds unit tests that rotate together: those of a small package, or of one file of a large package.
type raceUnit struct {
	pkg   goPackage
	path  string // of the package or the file
	tests []string
}

// raceUnits returns the tests of all packages that start goroutines.
func raceUnits(all []goPackage) (units []raceUnit, err error) {
	for _, p := range concurrentPackages(all) {
		tests, err := p.tests()
		if err != nil {
			return nil, err
		}
		for _, t := range tests {
			at := t.file
			if len(p.TestGoFiles)+len(p.XTestGoFiles) <= wholeUpTo {
				at = t.pkg
			}
			if len(units) == 0 || units[len(units)-1].path != at {
				units = append(units, raceUnit{pkg: p, path: at})
			}
			last := &units[len(units)-1]
			last.tests = append(last.tests, t.name)
		}
	}
	return units, nil
}

// share returns a number from 1 to raceShares. It depends on the path alone, so new tests do not move the others.
func (u raceUnit) share() int { return int(crc32.ChecksumIEEE([]byte(u.path))%raceShares) + 1 }

// concerns reports whether the file is in the unit's package or, for a unit of one file, is that file or what it tests.
func (u raceUnit) concerns(file string) bool {
	return path.Dir(file) == u.path || file == u.path || strings.TrimSuffix(file, ".go")+"_test.go" == u.path
}

// races returns the units that the newest commits have changed, and those of the turn's share. It leaves out slow tests.
func (t turn) races(all []raceUnit) []raceUnit {
	inShare := func(u raceUnit) bool { return u.share() == (t.number-1)%raceShares+1 }
	var changed []raceUnit
	others := slices.DeleteFunc(slices.Clone(all), inShare)
	for _, files := range t.changes {
		others = filter(others, func(u raceUnit) bool {
			if len(changed) == changedUnits || !slices.ContainsFunc(files, u.concerns) {
				return true
			}
			changed = append(changed, u)
			return false
		})
	}
	chosen := slices.Concat(changed, filter(all, inShare))
	for i, u := range chosen {
		chosen[i].tests = filter(u.tests, func(name string) bool { return !slices.Contains(slowWithRace, name) })
	}
	return chosen
}

// withRace returns the stage that runs the units that choose picks with the race detector.
func (s suite) withRace(choose func(context.Context, []raceUnit) ([]raceUnit, error)) stage {
	return func(ctx context.Context, r *results) error {
		all, err := raceUnits(s.packages)
		if err != nil {
			return err
		}
		chosen, err := choose(ctx, all)
		if err != nil {
			return err
		}
		var names []string
		tests := map[string]int{} // by package
		for _, u := range chosen {
			names = append(names, u.tests...)
			tests[u.pkg.ImportPath] += len(u.tests)
		}
		packages := filter(s.packages, func(p goPackage) bool { return tests[p.ImportPath] > 0 })
		return runUnits(ctx, r, packages, true, "-run", "^("+strings.Join(names, "|")+")$")
	}
}
