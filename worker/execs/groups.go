package execs

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"drover/worker/tree/cgroup"
)

// groupPrefix starts the name of each command's cgroup. No workload's name can have this prefix.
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

// Has reports whether a process belongs to a command in the named workload. A move ends such processes before it
// freezes the tree.
func Has(name string, pid int) bool {
	group, _ := cgroup.Of(strconv.Itoa(pid)) // one that has ended has none
	return IsGroup(name, group)
}

// IsGroup reports whether group, a path as cgroup.Of returns it, belongs to a command in the named workload.
func IsGroup(name, group string) bool {
	return strings.HasPrefix(group, string(cgroup.For("/", groupPrefix+name+".")))
}

// Sweep removes the cgroups that a dead worker's commands have left. It waits briefly for the reapers to end the
// commands.
func Sweep(ctx context.Context, mount string) {
	left, _ := filepath.Glob(string(cgroup.For(mount, groupPrefix+"*")))
	ctx, cancel := context.WithTimeout(ctx, 2*grace)
	defer cancel()
	for _, g := range left {
		_ = cgroup.Group(g).Remove(ctx) // the next worker tries again
	}
}
