package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// project is this module, as the tests below see it.
type project struct {
	suite
	files []string   // of Go and Markdown, and the Makefile
	tests []hostTest // of all files, also those that no build for this machine has
}

func readProject(t *testing.T) (p project) {
	t.Helper()
	t.Chdir("../..")
	var err error
	p.packages, err = listPackages(t.Context())
	check(t, err)
	check(t, filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (file != "." && strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata"):
			return filepath.SkipDir
		case path.Ext(file) == ".go" || path.Ext(file) == ".md" || file == "Makefile":
			p.files = append(p.files, file)
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		tests, err := goPackage{ImportPath: path.Dir(file), Dir: path.Dir(file), TestGoFiles: []string{d.Name()}}.tests()
		p.tests = append(p.tests, tests...)
		return err
	}))
	return p
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onlyForARM64 lists the files whose tests TestTheInjectorOnARM64 runs in a virtual machine.
var onlyForARM64 = []string{"engine/calls/decide_arm64_test.go", "testenv/engine/registers_arm64_test.go"}

func TestSomeTargetRunsEveryTest(t *testing.T) {
	p := readProject(t)
	runs := map[string]bool{}
	for _, pkg := range unitPackages(p.packages) { // make test
		tests, err := pkg.tests()
		check(t, err)
		for _, one := range tests {
			runs[one.String()] = true
		}
	}
	tasks, err := p.e2eTasks()
	check(t, err)
	for _, one := range tasks {
		runs[one.name] = true
	}
	all, err := allJobs(p.packages)
	check(t, err)
	var lines []string
	for _, j := range all {
		for _, one := range j.runs {
			lines = append(lines, one.line)
		}
	}
	inAJob := func(text string) bool {
		return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) })
	}
	for _, one := range p.tests {
		if !runs[one.String()] && !inAJob("./"+one.pkg+" -run "+one.name) && !slices.Contains(onlyForARM64, one.file) {
			t.Errorf("no target runs %s", one)
		}
		if strings.HasPrefix(one.name, "Fuzz") && !inAJob("./"+one.pkg+" -run '^"+one.name+"$' -fuzz") {
			t.Errorf("no job fuzzes %s", one)
		}
	}
}

func TestEachTestIsInOneShard(t *testing.T) {
	p := readProject(t)
	chosen := func(s shard) (all []string) {
		p.shard = s
		tasks, err := p.e2eTasks()
		check(t, err)
		units, err := p.unitTestsToRace()
		check(t, err)
		for _, one := range tasks {
			all = append(all, one.name)
		}
		return append(all, names(units)...)
	}
	whole := chosen(shard{})
	parts := slices.Concat(chosen(shard{1, 2}), chosen(shard{2, 2}))
	slices.Sort(whole)
	slices.Sort(parts)
	if len(whole) == 0 || !slices.Equal(whole, parts) {
		t.Errorf("the shards have %d tests, and the whole has %d", len(parts), len(whole))
	}
}

func TestTheListsNameOnlyTestsThatExist(t *testing.T) {
	p := readProject(t)
	all, err := hostTests(p.packages)
	check(t, err)
	for _, list := range []testList{coreTests, raceTests, slowRaceTests, oldKernelTests, aloneTests, slowTests, jobOnlyTests} {
		for pkg, listed := range list {
			found := filter(all, func(one hostTest) bool { return one.pkg == pkg })
			if len(found) == 0 {
				t.Errorf("%s has no tests on hosts", pkg)
			}
			for _, name := range listed {
				if !slices.Contains(names(found), pkg+" "+name) {
					t.Errorf("%s has no %s", pkg, name)
				}
			}
		}
	}
	for _, name := range slowWithRace {
		if !slices.ContainsFunc(p.tests, func(one hostTest) bool { return one.name == name }) {
			t.Errorf("there is no %s", name)
		}
	}
}

var namedJobs = regexp.MustCompile(`\bJOB ?= ?([a-z][\w/,-]*)`)

// A job may not run for weeks, so a renamed test or flag has to be noticed here.
func TestEachJobIsReachedAndDescribedAndNamesTestsAndFlagsThatExist(t *testing.T) {
	p := readProject(t)
	manual := read(t, "docs/testing.md")
	var withTarget []string
	for _, m := range namedJobs.FindAllStringSubmatch(read(t, "Makefile"), -1) {
		withTarget = append(withTarget, strings.Split(m[1], ",")...)
	}
	all, err := allJobs(p.packages)
	check(t, err)
	for _, j := range all {
		if !strings.Contains(manual, "`"+j.name+"`") {
			t.Errorf("docs/testing.md does not describe %s", j.name)
		}
		if j.weight == 0 && !slices.Contains(withTarget, j.name) {
			t.Errorf("no soak draws %s, and no target runs it", j.name)
		}
		for _, one := range slices.CompactFunc(slices.Clone(j.runs), func(a, b run) bool { return a.line == b.line }) {
			p.checkLine(t, one.name, one.line)
		}
	}
	cases, err := fixedCases()
	check(t, err)
	for _, one := range cases {
		p.checkLine(t, one.name, one.again)
	}
}

// goFlags are the flags of `go test` itself that jobs use.
var goFlags = strings.Fields("-v -count -vet -ldflags -w -timeout -run -skip -parallel -fuzz -fuzztime")

// checkLine checks the command line of a job or a fixed case.
func (p project) checkLine(t *testing.T, name, line string) {
	t.Helper()
	if _, args, found := strings.Cut(line, goSuite); found {
		if words := strings.Fields(args); stages[words[len(words)-1]] == nil {
			t.Errorf("%s names no stage: %s", name, line)
		}
		return
	}
	words := strings.Fields(strings.ReplaceAll(line, "'", ""))
	p.checkPatterns(t, name, words)
	var source strings.Builder
	for _, word := range filter(words, func(word string) bool { return strings.HasPrefix(word, "./") }) {
		files, _ := filepath.Glob(word + "/*_test.go")
		for _, file := range files {
			source.WriteString(read(t, file))
		}
	}
	for _, word := range words {
		if word[0] == '-' && !slices.Contains(goFlags, word) && !strings.Contains(source.String(), `("`+word[1:]+`", `) {
			t.Errorf("%s: the package has no flag %s", name, word)
		}
	}
}

// checkPatterns checks that the packages of a `go test` have tests, and that each alternative of -run matches one.
func (p project) checkPatterns(t *testing.T, where string, words []string) {
	t.Helper()
	var tests []hostTest
	for _, word := range filter(words, func(word string) bool { return strings.HasPrefix(word, "./") }) {
		dir, recursive := strings.CutSuffix(word[2:], "...")
		dir = strings.TrimSuffix(dir, "/")
		found := filter(p.tests, func(one hostTest) bool {
			return one.pkg == dir || recursive && (dir == "" || strings.HasPrefix(one.pkg, dir+"/"))
		})
		if _, err := os.Stat(path.Clean(dir)); err != nil {
			t.Errorf("%s: there is no package %s", where, word)
		}
		tests = append(tests, found...)
	}
	if tests == nil {
		tests = p.tests // the text around the command names the package
	}
	at := slices.Index(words, "-run")
	if at < 0 || at+1 == len(words) || strings.HasPrefix(words[at+1], "^$") {
		return
	}
	top, _, _ := strings.Cut(words[at+1], "/")
	patterns := strings.Split(top, "|")
	if strings.Contains(top, "(") {
		patterns = []string{top}
	}
	for _, text := range patterns {
		pattern, err := regexp.Compile(text)
		if err != nil || !slices.ContainsFunc(tests, func(one hostTest) bool { return pattern.MatchString(one.name) }) {
			t.Errorf("%s: no test matches %s in: %s", where, text, strings.Join(words, " "))
		}
	}
}

var (
	goTestCommand = regexp.MustCompile("(?:go|\\$\\(GO\\)) test ([^`\n]*)")
	makeCommand   = regexp.MustCompile("(?m)(?:`|^    |^//\t)make ([a-z][a-z0-9-]*)")
)

// A `go test -run` that matches nothing passes, and its reader believes that something was tested.
func TestCommandsInCommentsAndPagesNameWhatExists(t *testing.T) {
	p := readProject(t)
	all, err := allJobs(p.packages)
	check(t, err)
	targets := strings.Fields(regexp.MustCompile(`(?s)\.PHONY:(.*?)\n\n`).FindString(read(t, "Makefile")))
	for _, file := range p.files {
		if file == "CHANGELOG.md" { // it also names what has gone
			continue
		}
		var prose strings.Builder
		for line := range strings.Lines(read(t, file)) {
			if at := strings.Index(line, "//"); path.Ext(file) != ".go" {
				prose.WriteString(line)
			} else if at >= 0 {
				prose.WriteString(line[at:])
			}
		}
		for _, m := range goTestCommand.FindAllStringSubmatch(prose.String(), -1) {
			if !strings.Contains(m[1], "PACKAGE") {
				p.checkPatterns(t, file, strings.Fields(strings.NewReplacer("'", "", ").", "").Replace(m[1])))
			}
		}
		for _, m := range makeCommand.FindAllStringSubmatch(prose.String(), -1) {
			if !slices.Contains(targets, m[1]) {
				t.Errorf("%s: the Makefile has no target %s", file, m[1])
			}
		}
		for _, m := range namedJobs.FindAllStringSubmatch(prose.String(), -1) {
			if _, err := named(all, strings.TrimSuffix(m[1], ",")); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}
