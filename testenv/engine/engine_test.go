package engine_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/testenv/built"
	"drover/testenv/enginetest"
	"drover/testenv/host/hosttest"
	"drover/testenv/testseed"
)

// insideEnv tells the test binary that it is on a test host.
const insideEnv = "DROVER_ENGINETEST_INSIDE"

func TestMain(m *testing.M) {
	if role := os.Getenv(victimEnv); role != "" {
		victim(role)
	}
	if what := os.Getenv(patientEnv); what != "" {
		patient(what)
	}
	if what := os.Getenv(misfitEnv); what != "" {
		misfit(what)
	}
	if what := os.Getenv(injectsEnv); what != "" {
		injects(what)
	}
	os.Exit(m.Run())
}

func TestRealEngineKeepsTheContract(t *testing.T) {
	onHost(t, func() { enginetest.Run(t, newGround(t)) })
}

// onHost runs a test or benchmark on a host of its own: outside it builds this package's tests and the programs (packages of this
// module, or C files of libraries), installs them and runs the one that called it there; inside it runs f.
func onHost(t testing.TB, f func(), programs ...string) {
	t.Helper()
	if os.Getenv(insideEnv) != "" {
		f()
		return
	}
	const at = "/usr/local/bin/enginetest"
	h := hosttest.Bed(t, "alpha").Hosts()[0]
	tests, err := built.Tests(t.Context(), "./testenv/engine")
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Install(tests, at); err != nil {
		t.Fatal(err)
	}
	for _, p := range programs {
		if name, isC := strings.CutSuffix(filepath.Base(p), ".c"); isC {
			must(t, h.Install(library(t, p), "/usr/local/lib/"+name+".so"))
			continue
		}
		hosttest.Install(t, p, "/usr/local/bin/"+filepath.Base(p), h)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limitOnHost(t))
	defer cancel()
	argv, ran := []string{at, "-test.v", "-test.run", "^" + t.Name() + "$"}, "--- PASS: "+t.Name()
	if _, bench := t.(*testing.B); bench {
		argv, ran = []string{at, "-test.run", "^$", "-test.benchtime", "1x", "-test.bench", "^" + t.Name() + "$"}, t.Name()
	}
	cmd := h.Command(ctx, argv...)
	cmd.Env = append(cmd.Env, insideEnv+"=1", fmt.Sprint(churnEnv, "=", *churned), fmt.Sprint(killsEnv, "=", *kills),
		fmt.Sprint(injectionKillsEnv, "=", *injectionKills), fmt.Sprint(testseed.SeedEnv, "=", testseed.Seed(t)))
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // a test that hangs prints its goroutines
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("on the host: %v\n%s", err, out)
	}
	if !strings.Contains(string(out), ran) {
		t.Fatalf("it did not run on the host:\n%s", out)
	}
	t.Logf("on the host:\n%s", out)
}

// limitOnHost returns how long a test may take on its host. It ends before this binary's own limit, whose panic would
// lose the test's output.
func limitOnHost(t testing.TB) time.Duration {
	limit := 10*time.Minute + time.Duration(*churned+*kills+*injectionKills)*time.Second
	if test, ok := t.(*testing.T); ok {
		if deadline, ok := test.Deadline(); ok {
			return min(limit, time.Until(deadline)*9/10)
		}
	}
	return limit
}
