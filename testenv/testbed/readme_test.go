package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
)

var (
	commandLine = regexp.MustCompile(`(?m)^    (\S.*?)( +# .*)?$`)
	expertWord  = regexp.MustCompile(`(?i)(^|\s)(workload|tree|epoch|blackout)s?([\s,.:;']|$)`)
	counts      = regexp.MustCompile(`visit (\d+) in redis, and (\d+) in PostgreSQL`)
)

// TestTheREADMELeadsThroughTheThreeJobs runs the README's commands in their order. Of make demo and make test, which
// would run tests themselves, it checks only that they exist.
func TestTheREADMELeadsThroughTheThreeJobs(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	var b *openBed
	functions, visits := "", 0
	for _, m := range commandLine.FindAllStringSubmatch(string(readme), -1) {
		switch line := m[1]; {
		case line == "make lab":
			_, flags, _ := strings.Cut(recipe(t, "lab"), "bin/testbed cluster lab")
			buildLayers(t, "patches")
			b = open(t, "cluster", append(strings.Fields(flags), "--drover", hosttest.Build(t, "./cmd/drover"))...)
		case line == "make demo", line == "make test":
			recipe(t, strings.TrimPrefix(line, "make "))
		case b == nil:
			t.Fatalf("the README has %q before make lab", line)
		case strings.Contains(line, "() {"):
			functions += line + "\n"
		case line == "visit":
			visits++
			got, want := counts.FindStringSubmatch(b.typeIn(t, functions, line)), fmt.Sprint(visits)
			if len(got) == 0 || !slices.Equal(got[1:], []string{want, want}) {
				t.Fatalf("visit %s has the answer %q", want, got)
			}
		default:
			if word := expertWord.FindString(b.typeIn(t, functions, line)); word != "" {
				t.Errorf("%s says %q without --verbose", line, word)
			}
		}
	}
	if visits < 4 {
		t.Fatalf("the README visits the shop %d times, want once before and after each job", visits)
	}
	b.lists(t, "[alpha beta(off) ceres gamma]")
	b.do(t, "exec", "gamma", "sh", "-c", "systemctl is-active postgresql@17-main && dpkg-query -W nginx | grep patch1")
	b.do(t, "exec", "gamma", "sh", "-c", "cd /var/log/postgresql; grep 'fast shutdown' *.log && ! grep 'not properly shut down' *.log")
	b.do(t, "exec", "alpha", "sh", "-c", "! systemctl is-active nginx shop redis-server postgresql@17-main")
}

// recipe returns what make would run for a target.
func recipe(t *testing.T, target string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "make", "--dry-run", "--no-print-directory", "-C", "../..", target)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	said, err := cmd.CombinedOutput()
	if err != nil || strings.Contains(string(said), "SLICE=") { // an unknown target is taken for a slice
		t.Fatalf("make has no target %s: %v\n%s", target, err, said)
	}
	return string(said)
}

// typeIn runs a line of the README, with this bed in place of the one called lab, and returns all that it says.
func (b *openBed) typeIn(t *testing.T, functions, line string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*hosttest.Patience)
	defer cancel()
	script := strings.NewReplacer("bin/testbed", b.program, " lab ", " "+b.name+" ").Replace(functions + line)
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.WaitDelay = time.Second
	began := time.Now()
	said, err := cmd.CombinedOutput()
	t.Logf("$ %s    # %s\n%s", line, time.Since(began).Round(time.Second), said)
	if err != nil {
		health, _ := b.try(t, "exec", "ceres", "drover", "health")
		t.Fatalf("%s: %v\n%s", line, err, health)
	}
	return string(said)
}
