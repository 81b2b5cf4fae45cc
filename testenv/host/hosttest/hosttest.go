// Package hosttest gives tests a bed of hosts that ends with the test. It fails the test where the host package returns
// an error, and never skips. Start with Bed.
package hosttest

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"drover/testenv/built"
	"drover/testenv/host"
)

// Bed opens a bed with the named hosts at 10.77.0.1/24, 10.77.0.2/24 and so on, and closes it when the test ends. An
// error in closing fails the test. A failed test prints the hosts' logs.
func Bed(t testing.TB, names ...string) *host.Bed {
	t.Helper()
	bed, err := host.NewBed(t.Context(), "test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := bed.Close(); err != nil {
			t.Error(err)
		}
	})
	TellIfFailed(t, bed)
	for _, name := range names {
		Host(t, bed, name)
	}
	return bed
}

// Host adds a host to the bed, at the next free address of 10.77.0.0/24.
func Host(t testing.TB, bed *host.Bed, name string) *host.Host {
	t.Helper()
	address := fmt.Sprintf("10.77.0.%d/24", len(bed.Hosts())+1)
	h, err := bed.Host(t.Context(), name, host.Options{Address: address})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// Run runs a command in the host, within Patience, and returns its standard output without space around it.
func Run(t testing.TB, h *host.Host, argv ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	out, err := h.Run(ctx, argv...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// Start starts a program in the host; it ends with the bed at the latest.
func Start(t testing.TB, h *host.Host, name string, argv ...string) *host.Daemon {
	t.Helper()
	d, err := h.Start(t.Context(), name, argv)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Install builds a program of this module, static, and puts it on the hosts: Install(t, "./testenv/victims/counter",
// "/usr/local/bin/counter", alpha, beta).
func Install(t testing.TB, pkg, at string, on ...*host.Host) {
	t.Helper()
	binary := Build(t, pkg)
	for _, h := range on {
		if err := h.Install(binary, at); err != nil {
			t.Fatal(err)
		}
	}
}

// ProgramsEnv names a folder that holds this module's programs, for tests on a machine that has no Go to build them
// with.
const ProgramsEnv = built.DirEnv

// Build returns the path of a static program of this module. Other tests use the same file.
func Build(t testing.TB, pkg string) string {
	t.Helper()
	program, err := built.Program(t.Context(), pkg)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// Commit returns the current git commit for reports, marked if the tree is dirty.
func Commit(t testing.TB) string {
	t.Helper()
	said, err := exec.CommandContext(t.Context(), "git", "describe", "--always", "--dirty").Output()
	if err != nil {
		return "of no repository" // an unpacked archive, or no git here
	}
	return strings.TrimSpace(string(said))
}

// Patience is the timeout of every wait in tests on hosts. It is generous, because it only detects hangs and the
// machine may be slow. Benchmarks measure speed.
const Patience = 3 * time.Minute

// Eventually waits until holds returns true, and fails the test after Patience. what describes the condition.
//
// Asking often starts a process. So it rests for a tenth of the time that it has waited, and for twice as long as the
// question took, but within 5 and 200 ms.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	for asked := began; !holds(); asked = time.Now() {
		waited := time.Since(began)
		if waited > Patience {
			t.Fatalf("not within %s: %s", Patience, what)
		}
		time.Sleep(min(max(waited/10, 2*time.Since(asked), 5*time.Millisecond), 200*time.Millisecond))
	}
}
