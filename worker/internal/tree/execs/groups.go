package execs

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"drover/worker/internal/tree/cgroup"
)

// groupPrefix begins the names of the commands' cgroups. No workload's name can begin so.
const groupPrefix = "_exec."

// groups is the cgroup of one session. It has one below it for the reaper, and one for the command.
type groups cgroup.Group

func newGroups(name string) (groups, error) {
	mount, err := cgroup.Mount()
	if err != nil {
		return "", err
	}
	g := groups(cgroup.For(mount, groupPrefix+name+"."+rand.Text()[:8]))
	return g, errors.Join(g.reaper().Make(), g.command().Make())
}

func (g groups) reaper() cgroup.Group  { return cgroup.Group(g + "/reaper") }
func (g groups) command() cgroup.Group { return cgroup.Group(g + "/command") }

// remove kills what a dead reaper has left, and removes the cgroups.
func (g groups) remove() error {
	ctx, cancel := context.WithTimeout(context.Background(), killTime)
	defer cancel()
	return errors.Join(g.command().Kill(ctx), cgroup.Group(g).Remove(ctx))
}

// Has reports whether a process belongs to a command in the named workload. A move ends it before the freeze.
func Has(name string, pid int) bool {
	group, _ := cgroup.Of(strconv.Itoa(pid)) // one that has ended has none
	return IsGroup(name, group)
}

// IsGroup is Has for the result of cgroup.Of.
func IsGroup(name, group string) bool {
	return strings.HasPrefix(group, string(cgroup.For("/", groupPrefix+name+".")))
}

// Sweep removes the cgroups of a dead worker's commands. It waits for their reapers, which end them.
func Sweep(ctx context.Context, mount string) {
	left, _ := filepath.Glob(string(cgroup.For(mount, groupPrefix+"*")))
	ctx, cancel := context.WithTimeout(ctx, 2*grace)
	defer cancel()
	for _, g := range left {
		_ = cgroup.Group(g).Remove(ctx) // the next worker tries again
	}
}
