package moves

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

// footprint is what exists on the hosts. A daemon is called by its name, not by its pid: a restarted one is the same.
type footprint struct {
	things      host.Snapshot
	descriptors map[*cluster.Member]int // of daemons
}

// spare is how many more descriptors a daemon may have after somebody died: another leads, and is connected to everybody.
const spare = 12

// expected are things that come and stay by design: Raft's snapshots, which come when they come, and the memory of a workload's
// epoch; and drover's own empty cgroups, which a reboot takes along, as it does the tunnel's process.
func expected(thing string) bool {
	return strings.Contains(thing, "drover keeper tunnel") || strings.Contains(thing, "network.tunnel") ||
		strings.Contains(thing, "/drover-coordinator/snapshots/") || strings.Contains(thing, "file /var/lib/drover/workloads/") ||
		strings.HasSuffix(thing, ": cgroup /drover/") || strings.HasSuffix(thing, ": cgroup /drover/_keepers/")
}

func (g *ground) footprint(t *testing.T) footprint {
	t.Helper()
	print := footprint{host.Snapshot{}, map[*cluster.Member]int{}}
	for line := range g.Snapshot(t) {
		if m, rest := g.daemon(line); m != nil {
			var n int
			if _, err := fmt.Sscanf(rest, "has %d descriptors", &n); err == nil {
				print.descriptors[m] = n
				continue
			}
			line = fmt.Sprintf("%s: daemon %s", m.Name, rest)
		}
		print.things[line] = true
	}
	return print
}

// daemon is the member whose daemon a line of a snapshot is about, and what it says of it.
func (g *ground) daemon(line string) (*cluster.Member, string) {
	for _, m := range g.Members() {
		if m.Daemon == nil { // it is a unit
			continue
		}
		if rest, ok := strings.CutPrefix(line, fmt.Sprintf("%s: process %d ", m.Name, m.Daemon.Pid)); ok {
			return m, rest
		}
	}
	return nil, ""
}

// since lists what has appeared and what is gone. A daemon may have as many descriptors as before and spare ones more.
func (f footprint) since(earlier footprint, spare int) []string {
	diff := slices.DeleteFunc(f.things.Diff(earlier.things), expected)
	for m, n := range f.descriptors {
		if before := earlier.descriptors[m]; n > before+spare {
			diff = append(diff, fmt.Sprintf("+ %s: %d descriptors of its daemon, %d before: %q", m.Name, n, before, openFilesOf(m)))
		}
	}
	return diff
}

// openFilesOf names what a member's daemon has open.
func openFilesOf(m *cluster.Member) (names []string) {
	links, _ := filepath.Glob(m.Path(fmt.Sprintf("/proc/%d/fd/*", m.Daemon.Pid))) // the pattern is valid
	for _, link := range links {
		name, _ := os.Readlink(link) // it may be closed by now
		names = append(names, name)
	}
	return names
}

// nothingLeft fails the test unless the hosts look as they did at remember.
func (g *ground) nothingLeft(t *testing.T, spare int) {
	t.Helper()
	fixture.Until(t, "the hosts are as they were", func(context.Context) error {
		if diff := g.footprint(t).since(g.before, spare); len(diff) > 0 {
			return errors.New(strings.Join(diff, "\n"))
		}
		return nil
	})
}
