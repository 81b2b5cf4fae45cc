package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	// shares is the number of turns in which every test on hosts runs once.
	shares = 12
	// changedSeconds limits the tests that a turn adds for changed topics. They run side by side, and take about a
	// minute.
	changedSeconds = 180
	// cheapSeconds is the time up to which a new test stays in every run, instead of getting a share.
	cheapSeconds = 5
)

// turn is what a commit says of the rotation.
type turn struct {
	number  int
	changes [][]string // the files of each commit since the last turn, newest first
	record  record
}

func (t turn) share() int { return (t.number-1)%shares + 1 }

// round counts the turns of a share. It seeds the share's tests, so that each draws its next cases.
func (t turn) round() int { return (t.number-1)/shares + 1 }

// fixed returns the tests that every turn runs after `make test`: the listed ones, the cheap ones, and those that the
// record does not know yet.
func (t turn) fixed(all []hostTest) []hostTest {
	return seeded(t.record.longestFirst(append(listedForCI(all), t.record.inShare(0, all)...)), t.number)
}

// rotating returns the tests of the topics that have changed, and those of the turn's share.
func (t turn) rotating(all []hostTest) (changed, share []hostTest) {
	others := filter(all, func(one hostTest) bool {
		share := t.record[one.String()].share
		return mayRotate(one) && share != 0 && share != t.share()
	})
	slices.SortStableFunc(others, func(a, b hostTest) int { return t.record[a.String()].when.Compare(t.record[b.String()].when) })
	left := changedSeconds
	for _, files := range t.changes {
		others = filter(others, func(one hostTest) bool {
			seconds := t.record.cost(one.String())
			if seconds > left || !slices.ContainsFunc(files, one.concerns) {
				return true
			}
			changed, left = append(changed, one), left-seconds
			return false
		})
	}
	return seeded(t.record.longestFirst(changed), t.number), seeded(t.record.inShare(t.share(), all), t.round())
}

func seeded(tests []hostTest, seed int) []hostTest {
	for i := range tests {
		tests[i].seed = seed
	}
	return tests
}

// inShare returns the tests of a share, longest first.
func (rec record) inShare(share int, all []hostTest) []hostTest {
	return rec.longestFirst(filter(all, func(one hostTest) bool { return mayRotate(one) && rec[one.String()].share == share }))
}

// longestFirst sorts tests so that no long one is left running alone at the end of a stage.
func (rec record) longestFirst(tests []hostTest) []hostTest {
	slices.SortStableFunc(tests, func(a, b hostTest) int { return cmp.Compare(rec[b.String()].seconds, rec[a.String()].seconds) })
	return tests
}

// noteTests adds the results of a stage. It forgets the tests that no longer exist, and puts a new test into the
// shortest share when it has passed, unless it is cheap.
func (rec record) noteTests(all []hostTest, commit string, outcomes []outcome) {
	rotates := map[string]bool{}
	for _, one := range slices.Concat(all, listedForCI(all)) {
		rotates[one.String()] = mayRotate(one)
	}
	maps.DeleteFunc(rec, func(name string, _ row) bool {
		_, exists := rotates[name]
		return !exists && !isSlice(name)
	})
	for _, o := range outcomes {
		first := rec[o.name].when.IsZero() && rec[o.name].share == 0
		rec.note(o.name, commit, o.took, o.passed)
		if r := rec[o.name]; first && o.passed && rotates[o.name] && r.seconds > cheapSeconds {
			seconds := rec.secondsOfShares()[1:]
			r.share = 1 + slices.Index(seconds, slices.Min(seconds))
			rec[o.name] = r
		}
	}
}

// secondsOfShares adds up the times of each share's tests. The index is the share. A test that runs alone counts for all
// that could have run beside it.
func (rec record) secondsOfShares() []int {
	seconds := make([]int, 1+shares)
	for name, r := range rec {
		seconds[r.share] += rec.cost(name)
	}
	return seconds
}

// cost returns the seconds for which a test takes one of the places of those that run side by side.
func (rec record) cost(test string) int {
	const places = 3 // on two cores
	pkg, name, _ := strings.Cut(test, " ")
	if aloneTests.has(hostTest{pkg: pkg, name: name}) {
		return places * rec[test].seconds
	}
	return rec[test].seconds
}
