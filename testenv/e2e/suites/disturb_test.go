package suites

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// run is one program on its way through the disturbances.
type run struct {
	lane    *lane
	program program
	record  *record

	tree      *tree
	protected bool
	newest    time.Time // the last restore point that was seen
}

// disturb does each thing to the tree at least once, and leaves it protected. It calls goesOn after each step.
func (r *run) disturb(t *testing.T, goesOn func()) {
	t.Cleanup(r.noteMissedPoints)
	for _, step := range []func(){
		func() { r.move(t, "--fill", "held") },
		func() { r.rollBack(t) },
		func() { r.move(t, "--fill", "running") },
		func() { r.protect(t); r.awaitPoints(t, 2, nil); r.drill(t) },
		func() { r.move(t) },
		func() { r.awaitPoints(t, 1, nil) },
	} {
		step()
		goesOn()
	}
}

// migrate returns the migration's last state. The downtime is no concern here, so the tree is frozen after few rounds.
func (r *run) migrate(ctx context.Context, args ...string) (api.Migration, error) {
	ctx, cancel := context.WithTimeout(ctx, hosttest.Patience)
	defer cancel()
	return r.lane.Migrate(ctx, nil, r.tree.name, r.tree.other.Name, append([]string{
		"--policy", "must-move", "--throttle", "0", "--downtime", "20s", "--max-rounds", "2", "--probation", "100ms",
	}, args...)...)
}

func (r *run) move(t *testing.T, args ...string) {
	t.Helper()
	m, err := r.migrate(t.Context(), args...)
	if err != nil {
		r.didNotMove(t, m, err)
		return
	}
	r.record.moves++
	r.tree.on, r.tree.other = r.tree.other, r.tree.on
}

// didNotMove records a move that drover has refused or given up.
func (r *run) didNotMove(t *testing.T, m api.Migration, err error) {
	t.Helper()
	switch {
	case isRefusal(err):
		r.refused(t, err.Error())
	case m.Phase == migration.RolledBack:
		r.record.broken++
		log, _ := os.ReadFile(r.tree.other.Path("/run/drover/failed/" + r.tree.name + ".log")) // only a restore leaves one there
		t.Errorf("the doctor said GO, and then: %v\n%s", err, log)
	default:
		t.Fatalf("the move stands at %q: %v", m.Phase, err)
	}
}

func isRefusal(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == errs.Refused.ExitCode()
}

// refused records a command that was refused beforehand. That fails the test, unless the program lists the reason.
func (r *run) refused(t *testing.T, said string) {
	t.Helper()
	i := slices.IndexFunc(r.program.refusals, func(words string) bool { return strings.Contains(said, words) })
	if i < 0 {
		r.record.unlisted++
		t.Errorf("refused: %s", said)
		return
	}
	r.record.listed++
	r.record.note("refused: " + r.program.refusals[i])
	t.Logf("refused, as listed: %s", said)
}

// rollBack aborts a move as late as possible: the source is dumped, and the target has rebuilt it. The target waits at a
// kill point meanwhile; see worker/move/halt.go.
func (r *run) rollBack(t *testing.T) {
	t.Helper()
	at := r.tree.other.Path("/run/drover-halts/" + string(migration.Target) + "." + rules.WriteHeld.String())
	if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o700), unix.Mkfifo(at, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(at)
	pipe, err := os.OpenFile(at, os.O_RDWR, 0) // both ends, so that reading meets no end of file
	if err != nil {
		t.Fatal(err)
	}
	aborted := make(chan error, 1)
	go func() {
		defer pipe.Close()
		_, err := pipe.Read(make([]byte, 1))
		if err == nil {
			ctx, cancel := fixture.Context(t)
			defer cancel()
			_, err = r.lane.Drover(ctx, "abort", r.tree.name, "--detach") // Do would end the wrong goroutine
		}
		aborted <- err
	}()
	m, err := r.migrate(t.Context())
	pipe.Close()
	if <-aborted != nil || m.Phase != migration.RolledBack {
		r.didNotMove(t, m, err)
		return
	}
	r.record.rollbacks++
}

func (r *run) protect(t *testing.T) {
	t.Helper()
	a := r.lane.Ask(t, "protect", r.tree.name, "--every", "1s", "--to", r.lane.hosts[0].Name, "--to", r.lane.hosts[1].Name)
	switch {
	case a.Code == 0:
		r.protected = true
	case a.Is(errs.Refused):
		r.refused(t, a.Complaint)
	default:
		t.Fatalf("drover protect %s: %s", r.tree.name, a)
	}
}

// awaitPoints returns when a protected tree has n more restore points, or when enough is true. enough may be nil.
func (r *run) awaitPoints(t *testing.T, n int, enough func() bool) {
	t.Helper()
	for ; r.protected && n > 0; n-- {
		hosttest.Eventually(t, "there is a new restore point", func() bool {
			if enough != nil && enough() {
				return true
			}
			status := r.tree.status(t)
			if status.End != nil {
				t.Fatalf("it has ended early, and says:\n%s", r.lane.Logs(t, r.tree.name, 30))
			}
			if status.Points == nil || !status.Points.Newest.After(r.newest) {
				return false
			}
			r.newest = status.Points.Newest
			r.record.points++
			return true
		})
	}
}

// drill restores the newest point.
func (r *run) drill(t *testing.T) {
	t.Helper()
	if !r.protected {
		return
	}
	if a := r.lane.Ask(t, "drill", r.tree.name); a.Code != 0 {
		r.record.broken++
		t.Errorf("its restore point fails a drill: %s", a)
	}
}

// noteMissedPoints records how often the workers had to try a restore point again, and why.
func (r *run) noteMissedPoints() {
	for _, m := range r.lane.hosts {
		for line := range strings.Lines(m.Daemon.Log()) {
			_, why, _ := strings.Cut(line, " workload="+r.tree.name+" error=")
			if why != "" && strings.Contains(line, "no restore point could be taken") {
				r.record.missed++
				r.record.note("a point was put off: " + strings.TrimSpace(why))
			}
		}
	}
}
