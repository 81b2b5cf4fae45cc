package doctor

import (
	"slices"
	"strconv"

	"drover/engine/taskstate"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/tree/pids"
)

// processesTarget holds what a target host offers a tree's processes.
type processesTarget struct {
	TakenPids map[int]string // the tree's pids that are in use here, with the name of the process that has each
	Users     map[int]bool   // the uids in the /etc/passwd that the tree would see here

	givesPids        bool // a new pid namespace could give the tree all of its pids
	freePidsFrom     int  // a pid that is followed by many free ones
	resources        targetResources
	alwaysSpeculates bool // a thread cannot turn speculation off here, and the processor needs that
	accounts         hostAccounts
}

// inspectProcessesTarget reads this host's pids, users and cgroup controllers.
func inspectProcessesTarget(inv workerapi.Inventory) (processesTarget, error) {
	dst := processesTarget{Users: map[int]bool{}}
	if err := dst.inspectPids(inv); err != nil {
		return dst, err
	}
	dst.inspectUsers(inv)
	dst.resources, dst.accounts = readResources(), readAccounts()
	dst.alwaysSpeculates = !taskstate.LimitsSpeculation()
	return dst, nil
}

// inspectPids finds which of the tree's pids are taken. Threads have pids too, on both hosts.
func (dst *processesTarget) inspectPids(inv workerapi.Inventory) error {
	if inv.OwnPidNS {
		return nil
	}
	here, err := pids.Read()
	dst.TakenPids, dst.freePidsFrom = here.Taken(inv.HostPids()), here.Roomy()
	dst.givesPids = here.FitInNamespace(inv.HostPids())
	return err
}

// CheckPids checks that the restored processes and threads can keep their pids.
func (dst *processesTarget) CheckPids(f *check.Findings, inv workerapi.Inventory) {
	if inv.OwnPidNS {
		f.OK("pids", "the service has its own pid namespace")
		return
	}
	var taken []string
	for pid, by := range dst.TakenPids {
		taken = append(taken, strconv.Itoa(pid)+" ("+by+")")
	}
	slices.Sort(taken)
	fix := "end those processes, choose another target, or start the service with `drover run NAME -- COMMAND`, which gives it its own pids"
	if inv.Unit != "" {
		fix = "choose another target, or give the service pids that are free here: run `echo " + strconv.Itoa(dst.freePidsFrom) +
			" > " + pids.Counter + " && systemctl restart " + inv.Unit + "` on " + inv.Host
	}
	switch {
	case len(taken) > 0 && dst.givesPids:
		f.OK("pids", "the service gets a pid namespace, because these are taken here: %s", check.Some(taken))
	case len(taken) > 0:
		f.Refuse("pids", fix, "taken here: %s", check.Some(taken))
	default:
		f.OK("pids", "none of the service's pids is taken here")
	}
}
