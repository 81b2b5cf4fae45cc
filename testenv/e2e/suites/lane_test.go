package suites

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// lane is a pair of workers that runs one program at a time. A kill point stops any move on its host, so programs
// cannot share hosts.
type lane struct {
	*fixture.Cluster
	hosts   [2]*cluster.Member
	number  int
	started int // workloads so far
}

// newLanes makes one cluster with n lanes.
func newLanes(t *testing.T, n int, extras []string) (lanes []*lane) {
	drover, err := built.Program(t.Context(), built.Drover, "halts")
	fixture.Check(t, err)
	o := cluster.Options{Drover: drover, With: extras}
	for i := range n {
		o.Workers = append(o.Workers, fmt.Sprint("alpha", i), fmt.Sprint("beta", i))
	}
	c := fixture.New(t, o)
	for i := range n {
		lanes = append(lanes, &lane{Cluster: c, hosts: [2]*cluster.Member(c.Workers[2*i:]), number: i})
	}
	return lanes
}

// tree is a workload on a lane.
type tree struct {
	*lane
	name      string
	on, other *cluster.Member // its owner, and the lane's other host
}

// start runs a command until the test ends. It has a network of its own without a gateway, and a volume as its working
// directory. The user is never root, whom some of the programs would let change the machine.
func (l *lane) start(t *testing.T, name, user string, flags []string, command ...string) *tree {
	t.Helper()
	w := &tree{lane: l, name: strings.NewReplacer("_", "-", ".", "-").Replace(name), on: l.hosts[0], other: l.hosts[1]}
	l.started++
	hosttest.Run(t, w.on.Host, "install", "-d", "-o", user, w.volume())
	l.Do(t, slices.Concat([]string{
		"run", w.name, "--host", w.on.Name, "--user", user, "--volume", w.volume() + ":/mnt", "--dir", "/mnt", "--env", "HOME=/mnt",
		"--address", fmt.Sprintf("10.77.0.%d/24", 100+10*l.number+l.started%10),
	}, flags, []string{"--"}, command)...)
	t.Cleanup(func() {
		l.Do(t, "rm", "--force", w.name)
		for _, m := range l.hosts {
			os.RemoveAll(m.Path(w.volume()))
		}
	})
	return w
}

func (w *tree) volume() string { return "/srv/" + w.name }

// path returns the machine's path to a file in the volume.
func (w *tree) path(elem ...string) string {
	return filepath.Join(w.on.Path(w.volume()), filepath.Join(elem...))
}

func (w *tree) status(t *testing.T) workload.Status {
	t.Helper()
	return w.Workload(t, w.name).Status
}
