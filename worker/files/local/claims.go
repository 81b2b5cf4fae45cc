package local

import (
	"context"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// claims are the signs that a service uses some files. They go along with it.
type claims struct {
	// Changed and Opened have the directories in which it was seen to do so, or the files if those are items.
	Changed []inventory.Path `json:"changed,omitempty"`
	Opened  []inventory.Path `json:"opened,omitempty"`
	// Start has its settings and its code, and Named any other path that those have.
	Start []inventory.Path `json:"start,omitempty"`
	Named []inventory.Path `json:"named,omitempty"`
	// Programs are those of packages that it was seen to run.
	Programs []inventory.Path `json:"programs,omitempty"`
	// Volumes are its detected ones, and Bundled the start files that go with its jobs. Neither are offered.
	Volumes []inventory.Path `json:"volumes,omitempty"`
	Bundled []inventory.Path `json:"bundled,omitempty"`
	Users   []uint32         `json:"users,omitempty"` // without root

	// From is the host from which it has come, and Left is when it went from this one.
	From string    `json:"from,omitempty"`
	Left time.Time `json:"left,omitzero"`

	noted time.Time // when its start files were last looked at
}

// maxClaims bounds each list of claims. A longer one is made coarser.
const maxClaims = 256

// withPaths returns a sorted list with more paths, and without any that lies below another.
func withPaths(list []inventory.Path, more ...inventory.Path) []inventory.Path {
	all := slices.Concat(list, more)
	for depth := 8; ; depth-- {
		var outer inventory.Paths
		slices.Sort(all)
		all = slices.DeleteFunc(all, func(p inventory.Path) bool {
			isCovered := outer.Covers(string(p))
			outer.Add(string(p))
			return isCovered
		})
		if len(all) <= maxClaims || depth == 0 {
			return all[:min(len(all), maxClaims)]
		}
		for i, p := range all {
			for strings.Count(string(p), "/") > depth && inventory.ItemOf(string(p)) != string(p) {
				p = inventory.Path(path.Dir(string(p)))
			}
			all[i] = p
		}
	}
}

// uses has what the watch has seen, by the cgroups of the processes.
type uses struct {
	mu       sync.Mutex
	byCgroup map[string]*seen
}

type seen struct{ changed, opened map[inventory.Path]bool }

// note is inventory.Config.OnUse.
func (u *uses) note(use inventory.Use) {
	if inventory.ItemOf(use.Path) == "" || use.Pid == os.Getpid() {
		return
	}
	group, err := proc.Cgroup(strconv.Itoa(use.Pid))
	if err != nil { // it has ended, and the file stays unclaimed
		return
	}
	at := placeOf(use.Path)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.byCgroup = orEmpty(u.byCgroup)
	s := u.byCgroup[group]
	if s == nil {
		s = &seen{map[inventory.Path]bool{}, map[inventory.Path]bool{}}
		u.byCgroup[group] = s
	}
	into := s.opened
	if use.Changed {
		into = s.changed
	}
	if into[at] = true; len(into) > 4*maxClaims {
		coarse := withPaths(slices.Collect(maps.Keys(into)))
		clear(into)
		for _, p := range coarse {
			into[p] = true
		}
	}
}

// placeOf returns the path that stands for a file in claims: its directory, unless the file is an item.
func placeOf(file string) inventory.Path {
	if inventory.ItemOf(file) == file {
		return inventory.Path(file)
	}
	return inventory.Path(path.Dir(file))
}

// addTo adds to some claims what the processes in a cgroup and below it were seen to do.
func (u *uses) addTo(cl *claims, group string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for at, s := range u.byCgroup {
		if group != "/" && mounts.Below(group, at) {
			cl.Changed = withPaths(cl.Changed, slices.Collect(maps.Keys(s.changed))...)
			cl.Opened = withPaths(cl.Opened, slices.Collect(maps.Keys(s.opened))...)
		}
	}
}

// forget drops the cgroups that gone selects.
func (u *uses) forget(gone func(group string) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.byCgroup, func(group string, _ *seen) bool { return gone(group) })
}

// groupOf returns a tree's cgroup as /proc has it, or "/" if it has none.
func (c *Controller) groupOf(cgroup string) string {
	return path.Join("/", strings.TrimPrefix(cgroup, c.here.Mount))
}

// claimsLocked returns a workload's claims, which it creates if needed.
func (c *Controller) claimsLocked(name string) *claims {
	if c.state.Claims[name] == nil {
		c.state.Claims[name] = &claims{}
	}
	return c.state.Claims[name]
}

// hasLeft reports whether a record is what remains of a workload that runs elsewhere now.
func hasLeft(r records.Record) bool {
	return r.State == workload.Fenced || r.Stopping == records.Relinquished
}

// updateClaimsLocked gives the workloads what the watch has seen of them, and forgets those that were removed.
func (c *Controller) updateClaimsLocked(all []records.Record) {
	var groups inventory.Paths
	isHere := map[string]bool{}
	for _, r := range all {
		name := r.Spec.Name
		switch isHere[name] = r.State != records.Gone; {
		case !r.Listed() || c.state.Arrivals[name] != nil:
			continue
		case hasLeft(r):
			if cl := c.state.Claims[name]; cl != nil && cl.Left.IsZero() {
				cl.Left = time.Now().UTC()
			}
			continue
		}
		cl := c.claimsLocked(name)
		if cl.From == "" && r.State != workload.Starting {
			c.state.Origin = ownOrigin
		}
		if r.Migration == "" {
			cl.Left = time.Time{}
		}
		if group := c.groupOf(r.Place.Cgroup); group != "/" {
			c.uses.addTo(cl, group)
			groups.Add(group)
		}
	}
	const examinedFor = 10 * time.Minute // a tree that is not adopted yet has claims too
	maps.DeleteFunc(c.state.Claims, func(name string, cl *claims) bool {
		if cl.Left.IsZero() {
			return !isHere[name] && time.Since(cl.noted) > examinedFor
		}
		return time.Since(cl.Left) > historyLasts
	})
	c.uses.forget(func(group string) bool {
		_, err := os.Stat(c.here.Mount + group)
		return groups.Covers(group) || err != nil
	})
}

// NoteStart records the paths of a workload's settings and code, the others that those name, and those that go with it in
// another way.
func (c *Controller) NoteStart(name string, start, named, bundled []string) {
	inItems := func(paths []string) (all []inventory.Path) {
		for _, p := range paths {
			if path.IsAbs(p) && inventory.ItemOf(path.Clean(p)) != "" && inventory.ClassOf(path.Clean(p)) != inventory.Identity {
				all = append(all, inventory.Path(path.Clean(p)))
			}
		}
		return withPaths(all)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cl := c.claimsLocked(name)
	cl.Start, cl.Named, cl.Bundled, cl.noted = inItems(start), inItems(named), inItems(bundled), time.Now()
}

// Changed returns where a tree was seen to change files that still exist: their directories, or they themselves if they
// are items. It leaves out those that a bind mount shows twice, because events do not say by which path the tree went.
func (c *Controller) Changed(ctx context.Context, w workload.Status) ([]string, error) {
	if c == nil {
		return nil, nil
	}
	s, err := c.sorterFor(ctx, subjectOf(w))
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, p := range s.own.Changed {
		hasOnePath := len(inventory.Aliases(s.mounts, c.root+string(p))) == 1
		if _, err := os.Lstat(c.root + string(p)); err == nil && hasOnePath && !s.stays(string(p)) {
			paths = append(paths, string(p))
		}
	}
	return paths, nil
}

// Leaving notes that a workload goes to another host, so that no other takes along what it leaves here.
func (c *Controller) Leaving(name string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl := c.state.Claims[name]; cl != nil {
		cl.Left = time.Now().UTC()
		_ = c.saveLocked() // the next look saves it, or reports the error
	}
}

// usersOf returns the users other than root as whom some processes run.
func usersOf(pids []int) (uids []uint32) {
	const enough, nobody = 32, 65534 // the other processes are copies of those, as a rule
	for _, pid := range pids[:min(len(pids), enough)] {
		if uid := proc.StatusHead(pid).Int("Uid"); uid > 0 && uid != nobody {
			uids = append(uids, uint32(uid)) //nolint:gosec // it was one
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(uids)))
}

// knownServices are the host's unmanaged services as they were last listed.
type knownServices struct {
	all  []workerapi.Service
	time time.Time
}

// unmanagedServices lists the host's unmanaged services, without those that every host has. The list is at most so old.
func (c *Controller) unmanagedServices(ctx context.Context, age time.Duration) ([]workerapi.Service, error) {
	c.mu.Lock()
	known := c.services
	c.mu.Unlock()
	if time.Since(known.time) < age {
		return known.all, nil
	}
	all, err := c.unmanaged(ctx)
	all = slices.DeleteFunc(all, func(s workerapi.Service) bool { return api.MatchesService(api.BuiltinServices(), s) })
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.services = knownServices{all, time.Now()}
	}
	return all, err
}

// claimsOfUnmanaged returns the claims of a service that is no workload. The watch does not count if it shares its cgroup
// with a login or a scheduler.
func (c *Controller) claimsOfUnmanaged(s workerapi.Service) (cl claims, group string) {
	group, err := proc.Cgroup(strconv.Itoa(s.Pid))
	if err == nil && s.Kind != workerapi.ServiceProgram {
		c.uses.addTo(&cl, group)
		cl.Users = usersOf([]int{s.Pid})
	}
	cl.Opened = withPaths(cl.Opened, placesOf(s.Pid)...)
	return cl, group
}

// placesOf returns where a process runs from, by its command line and its working directory. The watch may have begun later.
func placesOf(pid int) (all []inventory.Path) {
	line, _ := proc.Head(pid, "cmdline") // one that has ended uses nothing
	cwd, _ := os.Readlink(proc.Path(pid, "cwd"))
	for _, word := range append(strings.Split(string(line), "\x00"), cwd) {
		if !path.IsAbs(word) {
			continue
		}
		if at := path.Clean(word); inventory.ItemOf(at) != "" && inventory.ClassOf(at) != inventory.Identity && !inventory.IsPackageArea(at) {
			all = append(all, inventory.Path(at))
		}
	}
	return all
}
