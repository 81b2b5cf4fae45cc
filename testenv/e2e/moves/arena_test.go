package moves

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/engine/conns"
	"drover/engine/tasks"
	"drover/testenv/cluster"
	"drover/testenv/host/disk"
	"drover/testenv/host/hosttest"
	"drover/testenv/witness"
)

// arena is hosts on which points are gone through one after the other, with the tree that is struck.
type arena struct {
	*ground
	tree    shape
	service *service
	seen    *witness.Trace            // of the tree
	rooms   *rooms                    // of its volume
	disks   map[string]*disk.Disk     // with the volumes, by the hosts' names
	address string                    // that hears it
	clean   map[string]map[string]int // what the hosts look like while the tree lives on that host
}

// pair is the tree that is struck where its size does not matter. drover carries its threads, forks and idle connections.
var pair = shape{processes: 2, forks: 2, threads: tasks.Least/2 + 2, pages: 16, rest: 200 * time.Millisecond, idle: conns.Least + 8}

// newArena makes an arena with a tree of that shape on alpha.
func newArena(t *testing.T, coordinators []string, tree shape) *arena {
	t.Helper()
	tree.pause = *beat
	g := newGround(t, cluster.Options{Drover: haltingDrover(t), Coordinators: coordinators})
	a := &arena{ground: g, tree: tree, clean: map[string]map[string]int{}}
	a.mountDisks(t)
	a.remember(t)
	a.seen, a.address = a.watch(t, 9000)
	a.begin(t)
	for _, to := range []string{"beta", "alpha"} {
		if m := a.Move(t, struckTree, to, append(slices.Clone(quick), "--max-rounds", "1")...); tree.idle > 0 && m.Progress.Carried == 0 {
			t.Errorf("CRIU has moved all %d idle connections", tree.idle)
		} else if tree.threads == pair.threads && m.Progress.CarriedThreads == 0 {
			t.Error("CRIU has moved all threads")
		} else if m.Progress.CarriedProcesses < tree.forks {
			t.Errorf("CRIU has moved forks: %s", m.Progress.CRIUReason)
		}
		a.service.lives(t, to)
		a.rooms.settled(t, to)
		if *inNetwork {
			a.awaitRoutes(t, to)
		}
		a.clean[to] = a.present(t)
	}
	return a
}

// awaitRoutes waits until the record's route to the tree has reached the workers, a heartbeat after its move: all but
// the owner then route its address through the tunnel.
func (a *arena) awaitRoutes(t *testing.T, owner string) {
	t.Helper()
	address, _, _ := strings.Cut(a.service.address, ":")
	hosttest.Eventually(t, "the workers route "+address+" to "+owner, func() bool {
		things := slices.Collect(maps.Keys(a.present(t)))
		for _, m := range a.Workers {
			tunnelled := slices.ContainsFunc(things, func(thing string) bool {
				return strings.HasPrefix(thing, m.Name+": route to "+address+"/32 ") && strings.HasSuffix(thing, " on drover-vx")
			})
			if tunnelled == (m.Name == owner) {
				return false
			}
		}
		return true
	})
}

// bout is a test that strikes an arena's tree. Only the last one in an arena may lose the tree or its client's connection.
type bout struct {
	name   string
	strike func(*testing.T, *arena)
}

// shareArena runs bouts in turn in one arena, until one fails. At the end nothing may be left.
func shareArena(t *testing.T, bouts []bout) {
	a := newArena(t, []string{"ceres"}, pair)
	for _, b := range bouts {
		if !t.Run(b.name, func(t *testing.T) { b.strike(t, a) }) {
			return
		}
	}
	a.end(t, 0)
}

// watch begins to hear a tree's heartbeat on the client's host, at that port, until the test ends.
func (g *ground) watch(t *testing.T, port int) (seen *witness.Trace, address string) {
	t.Helper()
	address = fmt.Sprintf("10.77.0.99:%d", port)
	conn, err := g.Client.ListenPacket(t.Context(), "udp4", address)
	if err != nil {
		t.Fatal(err)
	}
	seen = &witness.Trace{}
	heard := make(chan error, 1)
	go func() { heard <- seen.Listen(conn) }()
	t.Cleanup(func() {
		conn.Close()
		if err := <-heard; err != nil {
			t.Error(err)
		}
	})
	return seen, address
}

// begin starts the tree that is struck, on alpha.
func (a *arena) begin(t *testing.T) {
	t.Helper()
	a.rooms = a.furnish(t, volumesDir+"/"+struckTree, "alpha", a.seen)
	struck := a.tree
	struck.witness = a.address
	a.service = a.start(t, struckTree, "alpha", 0, struck)
}

// end ends the tree, and fails the test unless the hosts look then as before it came.
func (a *arena) end(t *testing.T, spare int) {
	t.Helper()
	a.service.end(t)
	a.nothingLeft(t, spare)
}

// home is the worker that has the tree.
func (a *arena) home(t *testing.T) *cluster.Member {
	t.Helper()
	w := a.Workload(t, struckTree)
	return a.Member(t, w.Owner)
}

func (a *arena) close(t *testing.T) {
	t.Helper()
	a.service.call.hangUp()
	if err := a.Bed.Close(); err != nil {
		t.Error(err)
	}
}

// numbers are what differs between a process, a network namespace, a client's port or a database's memory and what takes its place.
var numbers = regexp.MustCompile(`process \d+ |net:\[\d+\]|\(\d+\)|PostgreSQL\.\d+|drover-init \d+`)

// failedLog matches CRIU's log of the tree's last failed dump or restore, and its folder. They stay for as long as the
// workload does; end checks that they go with it.
var failedLog = regexp.MustCompile(`: file /run/drover/failed(/` + struckTree + `\.log)?$`)

// present counts what exists on the hosts, processes by their command lines.
func (a *arena) present(t *testing.T) map[string]int {
	t.Helper()
	seen := map[string]int{}
	for thing := range a.footprint(t).things {
		if strings.HasSuffix(thing, " descriptors") || expected(thing) || failedLog.MatchString(thing) {
			continue
		}
		seen[numbers.ReplaceAllString(thing, "… ")]++
	}
	return seen
}
