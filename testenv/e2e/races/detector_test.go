package races

import (
	"fmt"
	"strings"
	"testing"

	"drover/testenv/built"
	"drover/testenv/host/hosttest"
)

// bystander keeps the errors and cleanups of a test for itself.
type bystander struct {
	testing.TB
	said     string
	cleanups []func()
}

func (b *bystander) Cleanup(f func())                  { b.cleanups = append(b.cleanups, f) }
func (b *bystander) Errorf(format string, args ...any) { b.said += fmt.Sprintf(format, args...) }

// A keeper has no environment, nobody reads its exit code, and it may be killed.
func TestARaceInAProcessThatNobodyHearsFailsTheTest(t *testing.T) {
	racer, err := built.RaceProgram(t.Context(), "./testenv/e2e/races/testdata/racer")
	if err != nil {
		t.Fatal(err)
	}
	h := hosttest.Bed(t, "alpha").Hosts()[0]
	if err := h.Install(racer, "/usr/local/bin/racer"); err != nil {
		t.Fatal(err)
	}
	if said := hosttest.Run(t, h, "sh", "-c", "env -i /usr/local/bin/racer 2>&1; echo exit $?"); !strings.Contains(said, "DATA RACE") || !strings.HasSuffix(said, "exit 66") {
		t.Errorf("a process that has no folder for its report must print it and end: %s", said)
	}

	watched := &bystander{TB: t}
	hosttest.FailOnRaces(watched, h)
	hosttest.Run(t, h, "sh", "-c", "env -i setpriv --reuid 65534 /usr/local/bin/racer >/dev/null 2>&1; [ $? = 137 ]")
	for _, f := range watched.cleanups {
		f()
	}
	if !strings.Contains(watched.said, "DATA RACE") || !strings.Contains(watched.said, "racer/main.go") {
		t.Errorf("the test was told %q", watched.said)
	}
}
