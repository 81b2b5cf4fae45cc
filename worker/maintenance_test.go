package worker

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/worker/api"
)

// worker returns the runner of a worker that has just started.
func worker(dir, boot string) *commandRunner {
	return &commandRunner{
		Dir: dir, Boot: boot, Objection: func() error { return nil }, ShuttingDown: func() bool { return false },
		Log: slog.New(slog.DiscardHandler),
	}
}

func order(t *testing.T, r *commandRunner, o api.CommandOrder) api.CommandState {
	t.Helper()
	st, err := r.Order(o)
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// finish gives an order and returns its state once the command has ended.
func finish(t *testing.T, r *commandRunner, o api.CommandOrder) api.CommandState {
	t.Helper()
	order(t, r, o)
	f, err := os.Open(filepath.Join(r.Dir, o.ID))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != nil {
		t.Fatal(err)
	}
	return order(t, r, o)
}

func TestACommandRunsOnceOverRestartsAndReboots(t *testing.T) {
	dir, gate := t.TempDir(), filepath.Join(t.TempDir(), "gate")
	if err := unix.Mkfifo(gate, 0o600); err != nil {
		t.Fatal(err)
	}
	o := api.CommandOrder{ID: "a", Boot: "1", Command: "echo ran; cat " + gate + " >&2; exit 3"}
	for _, o.Withdraw = range []bool{false, true, false} {
		if st := order(t, worker(dir, "1"), o); st.Phase != api.CommandRunning {
			t.Fatalf("%+v", st)
		}
	}
	if st := order(t, worker(dir, "1"), api.CommandOrder{ID: "b", Boot: "1"}); st.Phase != api.CommandRefused {
		t.Errorf("a second command beside it: %+v", st)
	}
	if err := os.WriteFile(gate, []byte("oops"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, boot := range []string{"1", "2"} {
		if st := finish(t, worker(dir, boot), o); st.Phase != api.CommandExited || st.Exit != 3 || st.Output != "ran\noops" {
			t.Errorf("boot %s: %+v", boot, st)
		}
	}
}

func TestAnOrderThatWasWithdrawnOrRefusedNeverRuns(t *testing.T) {
	dir := t.TempDir()
	busy := worker(dir, "1")
	busy.Objection = func() error { return errors.New("db lives there") }
	order(t, busy, api.CommandOrder{ID: "busy", Boot: "1"})
	order(t, worker(dir, "1"), api.CommandOrder{ID: "withdrawn", Boot: "1", Withdraw: true})
	order(t, worker(dir, "1"), api.CommandOrder{ID: "stale", Boot: "0"})
	for id, want := range map[string]api.CommandPhase{
		"busy": api.CommandRefused, "withdrawn": api.CommandWithdrawn, "stale": api.CommandRefused,
	} {
		if st := order(t, worker(dir, "1"), api.CommandOrder{ID: id, Boot: "1", Command: "true"}); st.Phase != want {
			t.Errorf("%s: %+v", id, st)
		}
	}
	if _, err := busy.Order(api.CommandOrder{ID: "../x"}); err == nil {
		t.Error("an ID that is a path was taken")
	}
}

func TestACommandThatIsKilledHasNoExitCode(t *testing.T) {
	for _, command := range []string{"kill $$", "kill -KILL $PPID"} {
		st := finish(t, worker(t.TempDir(), "1"), api.CommandOrder{ID: "a", Boot: "1", Command: "seq 1000; " + command})
		if st.Phase != api.CommandKilled || len(st.Output) != api.MaxCommandOutput || !strings.Contains(st.Output, "1000") {
			t.Errorf("%s: %+v", command, st)
		}
	}
}

func TestAKilledCommandSaysWhetherItsHostShutDownAndDpkgHadFinished(t *testing.T) {
	for _, c := range []struct {
		downIn, status          string // the boot that ends in a shutdown, and the state of a package
		shutdown, halfInstalled bool
	}{
		{"1", "installed", true, false},
		{"1", "half-configured", true, true},
		{"2", "installed", false, false},
	} {
		dir, dpkg := t.TempDir(), t.TempDir()
		status := "Package: a\nStatus: install ok " + c.status + "\nArchitecture: all\nVersion: 1\nMaintainer: x\nDescription: x\n"
		if err := os.WriteFile(filepath.Join(dpkg, "status"), []byte(status), 0o600); err != nil {
			t.Fatal(err)
		}
		o := api.CommandOrder{ID: "a", Boot: "1", Command: "kill -KILL $PPID"}
		finish(t, worker(dir, "1"), o)
		for _, boot := range []string{"1", "2"} {
			ending := worker(dir, boot)
			ending.ShuttingDown = func() bool { return boot == c.downIn }
			ending.Close()
		}
		next := worker(dir, "3")
		next.Dpkg = dpkg
		if st := order(t, next, o); st.Shutdown != c.shutdown || st.HalfInstalled != c.halfInstalled {
			t.Errorf("%+v: %+v", c, st)
		}
	}
}
