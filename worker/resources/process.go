package resources

import (
	"cmp"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/keeper"
)

// Processes maps a host's pids to their processes.
type Processes map[int]proc.Process

// ReadProcesses reads all of /proc. Those that end meanwhile are left out.
func ReadProcesses() (Processes, error) {
	pids, err := proc.All()
	if err != nil {
		return nil, errs.New(errs.Failed, "list processes: %w", err)
	}
	all := Processes{}
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil {
			all[pid] = p
		}
	}
	return all, nil
}

// Tree lists a root and all its descendants, the root first.
func (ps Processes) Tree(root int) []int {
	children := map[int][]int{}
	for pid, p := range ps {
		children[p.Parent] = append(children[p.Parent], pid)
	}
	all := []int{root}
	for i := 0; i < len(all); i++ {
		c := children[all[i]]
		slices.Sort(c)
		all = append(all, c...)
	}
	return all
}

// Ancestors lists the parents of a process up to the host's init.
func (ps Processes) Ancestors(pid int) []int {
	var all []int
	for p := ps[pid].Parent; p > 0 && len(all) < len(ps); p = ps[p].Parent {
		all = append(all, p)
	}
	return all
}

// StoppedIn lists the processes of a group that a signal has stopped, as their own pid namespace numbers them.
func StoppedIn(pids []int) []int {
	var stopped []int
	for _, pid := range pids {
		if status := proc.Status(pid); status.First("State") == "T" {
			stopped = append(stopped, cmp.Or(status.Last("NSpid"), pid))
		}
	}
	slices.Sort(stopped)
	return stopped
}

// GonePid reports whether a process has ended, even if it is not reaped yet.
func GonePid(pid int) bool {
	_, zombie, err := keeper.Birth(pid)
	return err != nil || zombie
}

// SameProcess reports whether a pid still belongs to the process with that keeper.Birth.
func SameProcess(pid int, birth uint64) bool {
	born, _, err := keeper.Birth(pid)
	return err == nil && born == birth
}
