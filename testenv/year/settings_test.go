package year

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
)

// update is an operator's change of a workload's variable ROUND.
type update struct {
	workload, variable string
	began, ended       time.Time
	done               bool // else it may take effect at any time, or never
}

// updates has those of the round, after the variable that each workload began it with. It is safe for concurrent use.
type updates struct {
	mu  sync.Mutex
	all []update
}

func (u *updates) note(args []string, began time.Time, done bool) {
	if i := slices.Index(args, "--env"); args[0] == "update" && i > 0 {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.all = append(u.all, update{args[1], args[i+1], began, time.Now(), done})
	}
}

// possible returns the variables that no later update has replaced. "" stands for none.
func (u *updates) possible(workload string) (variables []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, one := range append([]update{{workload: workload, done: true}}, u.all...) {
		replaces := func(later update) bool {
			return later.workload == workload && later.done && later.began.After(one.ended)
		}
		if one.workload == workload && (!one.done || !slices.ContainsFunc(u.all, replaces)) {
			variables = append(variables, one.variable)
		}
	}
	return variables
}

// settle replaces a workload's updates by their outcome.
func (u *updates) settle(workload, variable string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = slices.DeleteFunc(u.all, func(one update) bool { return one.workload == workload })
	u.all = append(u.all, update{workload, variable, time.Now(), time.Now(), true})
}

func roundIn(environment []string) string {
	if i := slices.IndexFunc(environment, func(v string) bool { return strings.HasPrefix(v, "ROUND=") }); i >= 0 {
		return environment[i]
	}
	return ""
}

// updatesHold checks the part of rule 9 that is about specs: the process has the last update, and so has the spec from
// which the next one would start.
func (s *settling) updatesHold() *obstacle {
	for _, d := range definitions {
		if d.kind != run {
			continue
		}
		copies := s.copies.executing(d.name)
		if len(copies) != 1 {
			return hindered(3, "health is ok, and %s does not execute", d.name)
		}
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", copies[0].pid))
		has, wanted := roundIn(strings.Split(string(environment), "\x00")), s.updates.possible(d.name)
		if !slices.Contains(wanted, has) && !s.intents.has(reverted, d.name) && !s.intents.has(removed, d.name) && !s.record.wentBack(d.name) {
			return hindered(9, "%s was updated to one of %q, and runs with %q", d.name, wanted, has)
		}
		if spec := roundIn(s.workloads[d.name].Spec.Env); spec != has {
			return hindered(9, "%s runs with %q, and its spec has %q", d.name, has, spec)
		}
		if mounts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", copies[0].pid)); s.hasReadOnly(d) && !strings.Contains(string(mounts), " "+readOnlyVolume+" ro,") {
			return hindered(9, "%s of %s is not mounted read-only", readOnlyVolume, d.name)
		}
		s.updates.settle(d.name, has)
	}
	return nil
}

// publishedPort is on every worker's host, and leads to one of the runs in the network.
const publishedPort = "6400"

func publishers(all map[string]api.Workload) (names []string) {
	for _, d := range definitions {
		if len(all[d.name].Spec.Publish) > 0 {
			names = append(names, d.name)
		}
	}
	return names
}

// handPortOver takes the published port from the workload that has it, and gives it to another.
func (w *world) handPortOver([]string) {
	had := publishers(w.look())
	for _, d := range definitions {
		if d.kind == run && w.inNetwork(d) && !slices.Contains(had, d.name) {
			for _, name := range had {
				w.do("update", name, "--unpublish", publishedPort)
			}
			w.do("update", d.name, "--publish", publishedPort+":"+d.port)
			return
		}
	}
}

// portLeadsRight checks the part of rule 9 that is about the published port.
func (s *settling) portLeadsRight() *obstacle {
	for _, name := range publishers(s.workloads) {
		for _, m := range s.workers {
			c := client{desk: s.desk}
			c.address = m.address()
			c.port = publishedPort
			var who string
			if l, err := c.dial(s.ctx); err == nil {
				who, _ = l.ask("!")
				l.Close()
			}
			if who != name {
				s.trace.note("port %s of %s leads to %q", publishedPort, m.Name, who)
				return hindered(9, "port %s is published for %s, and does not lead to it on every host", publishedPort, strings.Join(publishers(s.workloads), " and "))
			}
		}
	}
	return nil
}

// allAreMembers checks the part of rule 9 that is about hosts.
func (s *settling) allAreMembers() *obstacle {
	var hosts []api.Host
	if !read(s.world, &hosts, (*drover.Client).Hosts) {
		return hindered(5, "the cluster does not list its hosts")
	}
	for _, m := range s.workers {
		if !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == m.Name }) {
			return hindered(9, "%s has joined, and is no member", m.Name)
		}
	}
	return nil
}
