package cgroup

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/freezer"
)

func TestAGroupRunsOnlyIfNeitherAHoldNorItsLeaseForbidsIt(t *testing.T) {
	// A step that leaves the group frozen ends in "*".
	for _, steps := range []string{
		"renew lapse* renew",
		"renew lapse* drop",
		"renew lapse* thaw* renew",
		"renew hold* lapse* renew* thaw",
		"renew hold* lapse* thaw* renew",
		"renew lapse* hold* renew* thaw",
		"renew lapse* hold* drop* thaw renew lapse* renew",
		"hold* renew* lapse* renew* thaw",
		"renew foreign* lapse* renew* drop*",
	} {
		t.Run(steps, func(t *testing.T) {
			g, _ := group(t)
			do := map[string]func() error{
				"renew":   func() error { return leaseFor(g, time.Hour) },
				"lapse":   func() error { return leaseFor(g, 0) },
				"drop":    func() error { return freezer.DropLease(string(g)) },
				"hold":    func() error { return g.Freeze(t.Context()) },
				"thaw":    func() error { return g.Thaw(t.Context()) },
				"foreign": func() error { return g.write("cgroup.freeze", "1") },
			}
			for i, step := range strings.Fields(steps) {
				step, frozen := strings.CutSuffix(step, "*")
				if err := do[step](); err != nil || freezer.Frozen(string(g)) != frozen {
					t.Fatalf("step %d, %s: frozen: %t, %v", i+1, step, freezer.Frozen(string(g)), err)
				}
			}
		})
	}
}

func leaseFor(g Group, d time.Duration) error {
	return errors.Join(freezer.SetLease(string(g), freezer.Now()+d), freezer.Enforce(string(g)))
}

func TestALeaseLeavesATreeToItsDumpUntilThatEnds(t *testing.T) {
	runtime.LockOSThread() // it is the tracer, and ends with the test
	g, cmd := group(t)
	if err := errors.Join(leaseFor(g, time.Hour), unix.PtraceSeize(cmd.Process.Pid)); err != nil {
		t.Fatal(err)
	}
	if !freezer.BeginDump(string(g), cmd.Process.Pid) {
		t.Fatal("no dump may begin under a lease")
	}
	if err := leaseFor(g, 0); err != nil || freezer.Frozen(string(g)) {
		t.Fatalf("it is frozen beneath the dump: %v", err)
	}
	if freezer.EndDump(string(g)); !freezer.Frozen(string(g)) {
		t.Error("it is not frozen after the dump")
	}
	if freezer.BeginDump(string(g), cmd.Process.Pid) {
		t.Error("a dump may begin after the lease's end")
	}
}
