package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
)

// project enters drover's own source, and returns its packages, its tests on hosts and its record.
func project(t *testing.T) ([]goPackage, []hostTest, record) {
	t.Helper()
	t.Chdir("../..")
	packages, err := listPackages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all, err := hostTests(packages)
	if err != nil {
		t.Fatal(err)
	}
	rec, err := readRecord()
	if err != nil {
		t.Fatal(err)
	}
	return packages, all, rec
}

func TestEveryTestOnHostsRunsWithinTwelveTurns(t *testing.T) {
	_, all, rec := project(t)
	for _, first := range []int{1, 7, 100} {
		ran := filter(all, coreTests.has)
		for number := first; number < first+12; number++ {
			turn := turn{number: number, record: rec}
			_, share := turn.rotating(all)
			ran = slices.Concat(ran, turn.fixed(all), share)
		}
		left := filter(all, func(one hostTest) bool {
			return !slices.ContainsFunc(ran, func(other hostTest) bool { return other.pkg == one.pkg && other.name == one.name })
		})
		if len(left) > 0 {
			t.Errorf("twelve turns from %d leave out %q", first, names(left))
		}
	}
	for _, pkg := range []string{"testenv/e2e/kube", "testenv/vm", "testenv/year"} {
		if !slices.ContainsFunc(all, func(one hostTest) bool { return one.pkg == pkg }) {
			t.Errorf("the tests of %s are in no turn", pkg)
		}
	}
}

func TestEachTopicHasFilesAndTests(t *testing.T) {
	_, all, _ := project(t)
	files, err := git(t.Context(), "ls-files")
	if err != nil {
		t.Fatal(err)
	}
	for _, of := range topics {
		hasTests := slices.ContainsFunc(all, func(one hostTest) bool { return of.tests.MatchString(one.file + " " + one.name) })
		if !hasTests || !slices.ContainsFunc(strings.Fields(files), of.files.MatchString) {
			t.Errorf("the topic %s → %s matches no file or no test", of.files, of.tests)
		}
	}
}

func TestTheTestsOfTheNewestChangesComeFirstWhileThereIsTime(t *testing.T) {
	var all []hostTest
	rec := record{}
	for name, r := range map[string]row{
		"TestDockerNow": {share: 1, seconds: 9}, "TestDockerCheap": {seconds: 1}, "TestDocker": {share: 2, seconds: changedSeconds - 20},
		"TestColdLong": {share: 3, seconds: 30}, "TestColdShort": {share: 4, seconds: 10}, "TestEdited": {share: 5, seconds: 10},
		"TestOther": {share: 6, seconds: 1},
	} {
		all = append(all, hostTest{pkg: "p", file: "p/" + name + "_test.go", name: name})
		rec["p "+name] = r
	}
	now := turn{number: 25, record: rec, changes: [][]string{{"worker/docker.go"}, {"worker/cold.go", "p/TestEdited_test.go", "README.md"}}}
	changed, share := now.rotating(all)
	if got := slices.Sorted(slices.Values(names(changed))); !slices.Equal(got, []string{"p TestColdShort", "p TestDocker", "p TestEdited"}) {
		t.Errorf("the changes choose %q", got)
	}
	if len(share) != 1 || share[0].name != "TestDockerNow" || share[0].seed != 3 {
		t.Errorf("the third round of share 1 has %+v", share)
	}
}

// repository makes a repository with an empty record, and enters it. commit writes files and commits all changes.
func repository(t *testing.T) (commit func(files map[string]string)) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	commit = func(files map[string]string) {
		t.Helper()
		for name, text := range files {
			write(t, name, text)
		}
		for _, args := range []string{"init -q", "add -A", "-c user.name=test -c user.email=test@localhost commit -q -m change"} {
			if _, err := git(t.Context(), strings.Fields(args)...); err != nil {
				t.Fatal(err)
			}
		}
	}
	commit(map[string]string{turnFile: "7\n", recordFile: string(record{}.format())})
	return commit
}

func TestTheCommitAloneDecidesTheTurn(t *testing.T) {
	commit := repository(t)
	expect := func(number int, changes ...[]string) {
		t.Helper()
		got, err := turnAtHead(t.Context())
		if err != nil || got.number != number || len(got.record) > 0 || !slices.EqualFunc(got.changes, changes, slices.Equal) {
			t.Errorf("got %+v, %v; want turn %d with %q", got, err, number, changes)
		}
	}
	commit(map[string]string{"a.go": ""})
	commit(map[string]string{"b.go": ""})
	expect(9, []string{"b.go"}, []string{"a.go"})
	commit(map[string]string{turnFile: "8\n"})
	write(t, turnFile, "50\n")
	write(t, recordFile, string(record{"p TestA": {share: 3}}.format()))
	expect(8, []string{turnFile}, []string{"b.go"}, []string{"a.go"})
}

func TestANewTestGetsTheShortestShareWhenItHasPassed(t *testing.T) {
	rec := record{"p TestGone": {share: 1}, "sim/1": {}}
	all := []hostTest{{pkg: "p", name: "TestNew"}, {pkg: "p", name: "TestCheap"}, {pkg: "p", name: "TestBad"}}
	for share := 1; share <= shares; share++ {
		all = append(all, hostTest{pkg: "p", name: "Test" + strings.Repeat("I", share)})
		rec[all[len(all)-1].String()] = row{share: share, seconds: 100 + max(share-5, 5-share)}
	}
	rec.noteTests(all, "c1", []outcome{{"p TestNew", time.Minute, true}, {"p TestCheap", time.Second, true}, {"p TestBad", time.Minute, false}})
	_, gone := rec["p TestGone"]
	if _, slice := rec["sim/1"]; gone || !slice || rec["p TestNew"].share != 5 || rec["p TestCheap"].share != 0 || rec["p TestBad"].share != 0 {
		t.Errorf("%+v", rec)
	}
}

func TestTheRecordIsReadAsItWasWrittenOrRefused(t *testing.T) {
	rec := record{"p TestA": {3, 20, 5, 1, "c2", "c1", time.Unix(1e9, 0).UTC(), 0}, "sim/1": {0, 1, 1, 1, "c2", never, time.Time{}, 1799132381000000}}
	text := string(rec.format())
	for _, spelling := range []string{text, strings.ReplaceAll(text, "\n", "\r\n"), strings.TrimSpace(text), text + "\n\n", "\ufeff" + text} {
		if got, err := parseRecord([]byte(spelling)); err != nil || !maps.Equal(got, rec) {
			t.Errorf("%q is read as %+v: %v", spelling, got, err)
		}
	}
	for _, bad := range []string{
		"<<<<<<< HEAD\n", "x\t13\t1\t1\t0\t-\t-\t-\t-\n", "x\t1\tlong\t1\t0\t-\t-\t-\t-\n", "x\t1\t1\t1\t0\t-\t-\tMonday\t-\n", "x\t1\t1\t1\t0\t-\t-\t-\tsome\n",
	} {
		if _, err := parseRecord([]byte(text + bad)); errs.KindOf(err) != errs.Invalid {
			t.Errorf("with the line %q: %v", bad, err)
		}
	}
}
