package vm_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/testenv/built"
	"drover/testenv/internal/fixture"
	"drover/testenv/vm"
)

const thisPackage = "./testenv/vm"

// insideEnv tells the test binary that it is in a machine.
const insideEnv = vm.InsideEnv

// inMachine runs a test in a machine of its own: outside it boots one, builds this package's tests and the programs (packages of
// this module), installs them and runs the test that called it there; inside it runs f.
func inMachine(t *testing.T, megabytes int, packages []string, f func()) {
	t.Helper()
	inMachineWith(t, megabytes, nil, packages, f)
}

// inMachineWith is inMachine for test hosts with extras.
func inMachineWith(t *testing.T, megabytes int, with, packages []string, f func()) {
	t.Helper()
	if os.Getenv(insideEnv) != "" {
		f()
		return
	}
	m := boot(t, megabytes, with...)
	installPrograms(t, m, packages)
	runTests(t, m, thisPackage, "^"+t.Name()+"$", insideEnv)
}

// runTests runs in the machine those tests of a package that match, with env set. It fails the test unless the tests have run there and passed.
func runTests(t *testing.T, m *vm.Machine, pkg, match, env string, flags ...string) {
	t.Helper()
	at := installTests(t, m, pkg)
	out, err := m.RunAloud(untilDeadline(t), append([]string{"env", env + "=1", at, "-test.v", "-test.timeout", "10m", "-test.run", match}, flags...)...)
	if err != nil {
		t.Fatalf("in the machine: %v\n%s", err, out)
	}
	if !strings.Contains(out, "--- PASS: ") {
		t.Fatalf("nothing ran in the machine:\n%s", out)
	}
	t.Logf("in the machine:\n%s", out)
}

// untilDeadline returns a context that ends shortly before the test's time does. The error of a machine that is stopped so
// has the end of its console.
func untilDeadline(t *testing.T) context.Context {
	deadline, ok := t.Deadline()
	if !ok {
		return t.Context()
	}
	ctx, cancel := context.WithDeadline(t.Context(), deadline.Add(-10*time.Second))
	t.Cleanup(cancel)
	return ctx
}

// installTests builds the tests of a package, and says where they are in the machine.
func installTests(t testing.TB, m *vm.Machine, pkg string) string {
	t.Helper()
	binary, err := built.TestsFor(t.Context(), m.Arch(), pkg)
	if err != nil {
		t.Fatal(err)
	}
	at := filepath.Join(programs, "tests")
	install(t, m, binary, at)
	return at
}

// programs is where the machine has what was built for it.
const programs = vm.Programs

// installPrograms builds programs of this module and puts them into the machine.
func installPrograms(t testing.TB, m *vm.Machine, packages []string) {
	t.Helper()
	for _, p := range packages {
		program, err := built.ProgramFor(t.Context(), m.Arch(), p)
		fixture.Check(t, err)
		install(t, m, program, filepath.Join(programs, filepath.Base(p)))
	}
}

func install(t testing.TB, m *vm.Machine, file, at string) {
	t.Helper()
	if err := m.Install(t.Context(), file, at); err != nil {
		t.Fatal(err)
	}
}

// boot starts a machine whose clock counts instructions.
func boot(t *testing.T, megabytes int, with ...string) *vm.Machine {
	t.Helper()
	return started(t, func() (*vm.Machine, error) {
		return vm.Start(t.Context(), os.Stderr, vm.Options{Kernel: vm.Debian13, Megabytes: megabytes, With: with})
	})
}

// started returns a machine that ends with the test.
func started(t testing.TB, start func() (*vm.Machine, error)) *vm.Machine {
	t.Helper()
	m, err := start()
	fixture.Check(t, err)
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}
