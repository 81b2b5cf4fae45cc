package year

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// treeCopy is a ledger's process, as this machine's /proc shows it.
type treeCopy struct {
	workload, host string
	pid            int
	count          string // in its name
	streak         int    // in how many looks in a row it has counted on
	idle           int    // in how many it has not
}

// copies has those of the last look, but for drills' copies. It is safe for concurrent use.
type copies struct {
	mu  sync.Mutex
	all map[int]treeCopy
}

// together is in how many looks in a row two copies must have executed. A look is not of one instant, and a move or its
// rollback fits between two.
const together = 3

var ledgerName = regexp.MustCompile(`^[LW]\.([a-z]+)\.(\d+)`)

// watchCopies looks once, and checks the first half of rule 1, and rule 7.
func (w *world) watchCopies() {
	w.copies.mu.Lock()
	defer w.copies.mu.Unlock()
	now := map[int]treeCopy{}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		name, _ := os.ReadFile("/proc/" + e.Name() + "/comm")
		m := ledgerName.FindStringSubmatch(string(name))
		if m == nil {
			continue
		}
		groups, _ := os.ReadFile("/proc/" + e.Name() + "/cgroup")
		_, group, ours := strings.Cut(string(groups), "/"+w.bed.ID+"/")
		if !ours || strings.Contains(group, "drill") {
			continue
		}
		c := treeCopy{workload: m[1], pid: pid, count: m[2]}
		c.host, _, _ = strings.Cut(group, "/")
		w.intents.add(hosted, c.workload+" "+c.host)
		if name[0] == 'W' && !w.old {
			w.broke(7, "a freeze has ended the sleep of %s on %s", c.workload, c.host)
		}
		if was, known := w.copies.all[pid]; known && was.count != c.count {
			c.streak = was.streak + 1
		} else if known {
			c.idle = was.idle + 1
		} else {
			w.trace.note("(%s appears on %s)", c.workload, c.host)
		}
		for _, other := range now {
			if other.workload == c.workload && min(other.streak, c.streak) >= together {
				w.broke(1, "%s executes on %s and on %s", c.workload, other.host, c.host)
			}
		}
		now[pid] = c
	}
	for pid, c := range w.copies.all {
		if _, still := now[pid]; !still {
			w.trace.note("(%s is gone from %s)", c.workload, c.host)
		}
	}
	w.copies.all = now
}

func (c *copies) where(holds func(treeCopy) bool) (some []treeCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range c.all {
		if holds(one) {
			some = append(some, one)
		}
	}
	return some
}

func (c *copies) executing(workload string) []treeCopy {
	return c.where(func(one treeCopy) bool { return one.workload == workload && one.streak > 0 })
}

// armedElsewhere checks the second half of rule 1. It describes a unit that a boot would start on a host where it does not
// execute, or returns "".
func (w *world) armedElsewhere() (what string) {
	for _, d := range definitions {
		for _, m := range w.workers {
			if d.kind == unit && !slices.ContainsFunc(w.copies.executing(d.name), func(c treeCopy) bool { return c.host == m.Name }) {
				m.read(func() {
					if m.startsAtBoot(d.name + ".service") {
						what = fmt.Sprintf("a boot of %s would start %s, which does not run there", m.Name, d.name)
					}
				})
			}
		}
	}
	return what
}

// scriptsSucceed checks rule 10. A package's script starts an enabled unit, and fails if that does.
func (s *settling) scriptsSucceed() *obstacle {
	for _, d := range definitions {
		for _, m := range s.workers {
			if d.kind == unit && s.intents.has(patched, "units") && m.Name != s.workloads[d.name].Owner && m.enabled(d.name+".service") &&
				!s.on(m, "systemctl start "+d.name+"; ! systemctl -q is-active "+d.name) {
				return hindered(10, "a package's start of %s fails or starts it on %s, which it has left", d.name, m.Name)
			}
		}
	}
	return nil
}

func (m *machine) enabled(unit string) bool {
	_, err := os.Lstat(m.Path("/etc/systemd/system/multi-user.target.wants/" + unit))
	return err == nil
}

// startsAtBoot reports whether a unit is enabled, and its conditions would hold with an empty /run.
func (m *machine) startsAtBoot(unit string) bool {
	if !m.enabled(unit) {
		return false
	}
	conditions := map[string][]string{} // by key
	dropIns, _ := filepath.Glob(m.Path("/etc/systemd/system/" + unit + ".d/*.conf"))
	for _, file := range dropIns {
		text, _ := os.ReadFile(file)
		for line := range strings.Lines(string(text)) {
			if key, path, _ := strings.Cut(strings.TrimSpace(line), "="); path == "" {
				delete(conditions, key)
			} else {
				conditions[key] = append(conditions[key], path)
			}
		}
	}
	return !slices.ContainsFunc(slices.Concat(conditions["AssertPathExists"], conditions["ConditionPathExists"]), func(condition string) bool {
		path, negated := strings.CutPrefix(condition, "!")
		_, err := os.Stat(m.Path(path))
		return negated == (err == nil && !strings.HasPrefix(path, "/run/"))
	})
}
