package jobs

import (
	"context"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/linux/proc"
	"drover/worker/driver/supervisor"
	"drover/worker/host/mounts"
	"drover/worker/tree/cgroup"
)

// Runs describes the runs of some jobs that are under way.
type Runs struct {
	Jobs    []Job    // those that have one
	forks   []int    // the processes of cron and run-parts that wait for one
	cgroups []string // of the units that are busy with one, below the mount point
}

// Has reports whether a process is part of one of the runs.
func (r Runs) Has(pid int) bool {
	if len(r.Jobs) == 0 {
		return false
	}
	group, err := cgroup.Of(strconv.Itoa(pid))
	if err == nil && slices.ContainsFunc(r.cgroups, func(unit string) bool { return mounts.Below(unit, group) }) {
		return true
	}
	for pid > 1 {
		p, _ := proc.Stat(pid) // one that has ended has no parent
		pid = p.Parent
		if slices.Contains(r.forks, pid) {
			return true
		}
	}
	return false
}

// Running returns the runs of the jobs that are under way.
func Running(ctx context.Context, all []Job) (running Runs, err error) {
	if len(all) == 0 {
		return Runs{}, nil
	}
	runs, entries := sync.OnceValue(runsOfCron), sync.OnceValue(cronJobs)
	err = withUnits(ctx, func(u supervisor.Units) error {
		for _, j := range all {
			service := j.Starts
			if j.Unit == "" {
				service = j.missedUnit()
			} else if j.StartsWorkload || path.Ext(j.Unit) == ".socket" { // such a service does not end
				continue
			}
			d, err := u.Describe(ctx, service)
			if err != nil {
				return err
			}
			var forks []int
			if j.Unit == "" {
				forks = j.forksAmong(runs(), entries())
			}
			if d.Busy || len(forks) > 0 {
				running.Jobs = append(running.Jobs, j)
				running.forks = append(running.forks, forks...)
			}
			if d.Busy && d.Cgroup != "" {
				running.cgroups = append(running.cgroups, d.Cgroup)
			}
		}
		return nil
	})
	return running, err
}

// For each run, cron forks a process that starts the entry's shell and waits for it. The shell may replace itself by any
// program of its line, and that program by another, so a command line can confirm whose run it is, but cannot rule one
// out. The fork stays, and its age says in which minute the run was due. A run that may be a job's counts as that job's.

// cronRun is a process that cron or run-parts has started.
type cronRun struct {
	fork   int       // its parent
	args   []string  // its command line now
	user   string    // LOGNAME, which cron sets and no entry can; "" if the process has dropped it
	began  time.Time // when cron forked for it
	atBoot bool      // that was when cron itself started
	parts  []string  // the command line of its parent, if that is run-parts
}

const (
	// lateBy is how long after an entry was due a busy cron may start it.
	lateBy = time.Minute
	// bootsWithin is how long after its own start cron starts the entries with @reboot.
	bootsWithin = 10 * time.Second
)

// forksAmong returns the parents of those of the runs that may be j's.
func (j Job) forksAmong(runs []cronRun, all []Job) (forks []int) {
	for _, r := range runs {
		if r.mayBeOf(j, all) {
			forks = append(forks, r.fork)
		}
	}
	return forks
}

// mayBeOf reports whether r may be a run of j. all are the entries and scripts of this host.
func (r cronRun) mayBeOf(j Job, all []Job) bool {
	if r.shows(j) {
		return true
	}
	return r.fits(j) && !slices.ContainsFunc(all, func(other Job) bool { return r.fits(other) && r.shows(other) })
}

// fits reports whether j was due when r began, for r's user. For a script, run-parts must be at its directory.
func (r cronRun) fits(j Job) bool {
	switch {
	case j.Script != "":
		return slices.ContainsFunc(r.parts, func(arg string) bool { return path.Clean(arg) == path.Dir(j.File) })
	case r.parts != nil, r.user != "" && r.user != j.User:
		return false
	case j.Schedule == "@reboot":
		return r.atBoot
	}
	return j.isDue(r.began.Add(-lateBy), r.began.Add(time.Second)) // a process's age is not exact
}

// shows reports whether r's command line is that of j's shell, or is written in j's line.
func (r cronRun) shows(j Job) bool {
	if j.Script != "" {
		return slices.Contains(r.args, j.File)
	}
	command, _ := splitInput(j.Command)
	if len(r.args) == 3 && r.args[1] == "-c" {
		if text, _ := cutGate(r.args[2]); strings.TrimSpace(text) == strings.TrimSpace(command) {
			return true
		}
	}
	words := strings.FieldsFunc(command, func(c rune) bool { return strings.ContainsRune(" \t;&|()<>'\"", c) })
	isWritten := func(args []string) bool {
		for i := range words {
			if len(args) > 0 && path.Base(words[i]) == path.Base(args[0]) && hasPrefix(words[i+1:], args[1:]) {
				return true
			}
		}
		return false
	}
	isScript := len(r.args) > 1 && path.IsAbs(r.args[1]) // the kernel has put its interpreter first
	return isWritten(r.args) || isScript && isWritten(r.args[1:])
}

func hasPrefix(words, prefix []string) bool {
	return len(words) >= len(prefix) && slices.Equal(words[:len(prefix)], prefix)
}

func cronJobs() (all []Job) {
	for _, l := range cronEntries() {
		all = append(all, l.job)
	}
	return all
}

func isCron(name string) bool { return name == path.Base(debianCron) || name == path.Base(cronie) }

// runsOfCron returns the runs that are under way.
func runsOfCron() (runs []cronRun) {
	pids, _ := proc.All() // without /proc nothing else works either
	for _, pid := range pids {
		p, err := proc.Stat(pid)
		if err != nil || !isCron(p.Comm) && p.Comm != "run-parts" {
			continue
		}
		children := proc.Children(pid) // later ones feed its input, or mail its output
		if len(children) == 0 {
			continue
		}
		r := cronRun{fork: pid, args: listOf(children[0], "cmdline"), began: time.Now().Add(-p.Age())}
		if child, err := proc.Stat(children[0]); err != nil || child.Zombie() || isCron(child.Comm) { // p is the daemon
			continue
		}
		if p.Comm == "run-parts" {
			r.parts = listOf(pid, "cmdline")
		} else if daemon, err := proc.Stat(p.Parent); err == nil {
			r.atBoot = !isCron(daemon.Comm) || daemon.Age()-p.Age() < bootsWithin // or the daemon has been restarted since
		}
		for _, variable := range listOf(children[0], "environ") {
			if name, is := strings.CutPrefix(variable, "LOGNAME="); is {
				r.user = name
			}
		}
		runs = append(runs, r)
	}
	return runs
}

// listOf reads a process's command line or environment.
func listOf(pid int, file string) []string {
	text, _ := os.ReadFile(proc.Path(pid, file)) // one that has ended has none
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}
