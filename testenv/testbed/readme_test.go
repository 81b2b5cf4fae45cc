package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
	"drover/testenv/internal/readme"
)

// TestTheREADMELeadsThroughTheThreeJobs runs the README's commands in their order. Of make demo and make test, which
// would run tests themselves, it checks only that they exist.
func TestTheREADMELeadsThroughTheThreeJobs(t *testing.T) {
	commands := readme.Read(t)
	for _, target := range commands.Targets {
		recipe(t, target)
	}
	_, flags, _ := strings.Cut(recipe(t, "lab"), "bin/testbed cluster lab")
	buildLayers(t, "patches")
	b := open(t, "cluster", append(strings.Fields(flags), "--drover", hosttest.Build(t, "./cmd/drover"))...)
	commands.RunJobs(t, func(line string) string { return b.typeIn(t, commands.Functions, line) })
	b.lists(t, "[alpha beta(off) ceres gamma]")
	for _, o := range readme.Outcome {
		b.do(t, "exec", o.Host, "sh", "-c", o.Script)
	}
}

// recipe returns what make would run for a target.
func recipe(t *testing.T, target string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "make", "--dry-run", "--no-print-directory", "-C", "../..", target)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	said, err := cmd.CombinedOutput()
	if err != nil {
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
