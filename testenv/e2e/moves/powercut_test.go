package moves

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/safety"
	"drover/testenv/cluster"
	"drover/testenv/host/disk"
	"drover/testenv/host/hosttest"
)

// scribe is a workload that writes and syncs records in its volume, and tells of each.
const scribe = "scribe"

// How the moves of a test of power cuts end, in turn.
var endings = []string{"done", "aborted", "reclaimed"}

// unwritten keeps the copy on the target from writing, without which it would not be reclaimed.
var unwritten = []string{"--probation", "10s", "--final-state", "stopped"}

// TestPowerCuts moves a workload between two hosts and looks at the disk of each as a power cut at drawn instants would have left it. All that the
// workload had synced must be on one of the hosts, and all that a host had in the volume's place must still be there.
func TestPowerCuts(t *testing.T) {
	draws, begun := draw(t), time.Now()
	g := newGround(t, cluster.Options{})
	a := &arena{ground: g}
	a.mountDisks(t)
	a.remember(t)
	a.seen, a.address = a.watch(t, 9000)
	cuts, moves := 0, max(*powerMoves, 2*len(endings))
	for _, volume := range []string{volumesDir + "/" + scribe, volumesDir} { // a directory on the disk, and the disk itself
		a.rooms = a.furnish(t, volume, "alpha", a.seen)
		a.Do(t, "run", scribe, "--host", "alpha", "--volume", volume+":/data", "--",
			"counter", "-processes", "1", "-threads", "1", "-pages", "64", "-say", "0", "-witness", a.address, "-ledger", "/data")
		home := "alpha"
		for n := range moves / 2 {
			var seen []glance
			ending := endings[n%len(endings)]
			home, seen = a.moveAndGlance(t, home, ending)
			for range *powerCuts {
				for _, w := range a.Workers {
					first, last := seen[0].at[w.Name], seen[len(seen)-1].at[w.Name]
					a.cut(t, w.Name, seen, first+disk.Instant(draws.IntN(int(last-first)+1)), draws)
					cuts++
				}
			}
			a.rooms.settled(t, home)
			if t.Failed() {
				t.Fatalf("after %d power cuts, in move %d of the volume %s, which was %s", cuts, n+1, volume, ending)
			}
		}
		a.Do(t, "stop", scribe)
		a.rooms.empty(t)
		a.Do(t, "rm", scribe)
	}
	a.nothingLeft(t, 0)
	fmt.Printf("%d moves, %d power cuts in %s: no file was lost\n", moves, cuts, time.Since(begun).Round(time.Second))
}

// glance is what was seen from outside at an instant.
type glance struct {
	has   map[string]bool         // which hosts have the workload: a tree that can go on, and its files
	heard map[string]uint64       // the newest record that it has told of from each host
	at    map[string]disk.Instant // of each host's disk, when the rest had been seen
}

func (a *arena) glance(t *testing.T) glance {
	t.Helper()
	g := glance{map[string]bool{}, map[string]uint64{}, map[string]disk.Instant{}}
	for _, w := range a.Workers {
		g.heard[w.Name] = a.seen.Heard(w.Name)
	}
	for _, w := range a.Workers {
		tree, err := os.ReadFile(w.Path("/sys/fs/cgroup/drover/" + scribe + "/cgroup.events"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !strings.Contains(err.Error(), "no such device") { // it is being removed
			t.Error(err)
		}
		_, err = os.Lstat(filepath.Join(w.Path(a.rooms.dir), "01"))
		g.has[w.Name] = err == nil && strings.Contains(string(tree), "populated 1")
	}
	for name, d := range a.disks {
		g.at[name] = d.Now()
	}
	return g
}

// moveAndGlance moves the workload away from home so that it ends like that, and returns where it is then and what was seen meanwhile.
func (a *arena) moveAndGlance(t *testing.T, home, ending string) (now string, seen []glance) {
	t.Helper()
	a.forgetPast()
	over, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		for {
			seen = append(seen, a.glance(t))
			select {
			case <-over:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	m := a.moveTo(t, home, ending)
	now = home
	if m.Verdict == migration.Commit {
		now = m.Target
	}
	written := a.seen.Heard(now)
	hosttest.Eventually(t, "the workload goes on", func() bool { return a.seen.Heard(now) > written+50 })
	close(over)
	<-watched
	return now, seen
}

// moveTo moves the workload away from home. The operator aborts the move while it copies, or the copy is killed once it runs, if it is to end so.
func (a *arena) moveTo(t *testing.T, home, ending string) api.Migration {
	t.Helper()
	target, struck := a.other(t, home), false
	args := map[string][]string{"done": {"--probation", "300ms"}, "aborted": slow, "reclaimed": unwritten}[ending]
	m, err := a.Migrate(t.Context(), func(m api.Migration) {
		switch {
		case struck:
		case ending == "aborted" && m.Phase == migration.Copying && m.Progress.PagesSent > 0:
			struck = true
			a.Do(t, "abort", scribe)
		case ending == "reclaimed" && m.Phase == migration.Released:
			struck = true
			hosttest.Run(t, target.Host, "sh", "-c", "echo 1 > /sys/fs/cgroup/drover/"+scribe+"/cgroup.kill")
		}
	}, scribe, target.Name, args...)
	want := map[string]migration.Verdict{"done": migration.Commit, "aborted": migration.Abort, "reclaimed": migration.Reclaim}[ending]
	if m = a.AwaitEnd(t, m.ID); m.Verdict != want {
		t.Fatalf("the move was to be %s, and its verdict is %q: %v", ending, m.Verdict, err)
	}
	return m
}

// cut looks at a host's disk as a power cut at that instant leaves it.
func (a *arena) cut(t *testing.T, on string, seen []glance, at disk.Instant, draws *rand.Rand) {
	t.Helper()
	last := seen[0]
	for _, g := range seen {
		if g.at[on] <= at {
			last = g
		}
	}
	other := a.other(t, on).Name
	err := a.disks[on].Cut(at, draws).Look(func(root string) error {
		dir := filepath.Join(root, strings.TrimPrefix(a.rooms.dir, volumesDir))
		d, what, err := a.rooms.places[on].Look(dir, last.heard[on])
		if err != nil {
			return err
		}
		// A copy that was rebuilt has the workload only once it has run.
		elsewhere := last.has[other] && (seen[0].has[other] || last.heard[other] != seen[0].heard[other])
		err = errors.Join(safety.HostFilesKept([]safety.Disk{d}), safety.FilesKept([]safety.Disk{d, {Host: other, Files: elsewhere}}))
		if err != nil {
			return fmt.Errorf("%w\n%s", err, what)
		}
		return nil
	})
	if err != nil {
		t.Errorf("a power cut on %s after %d of %d changes of its disk: %v", on, at, a.disks[on].Now(), err)
	}
}
