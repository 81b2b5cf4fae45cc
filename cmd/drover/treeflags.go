package main

import (
	"github.com/spf13/pflag"

	"drover/internal/model/workload"
)

// treeFlags describe a running tree, for drover adopt and drover doctor.
type treeFlags struct {
	host   string
	given  workload.Spec
	dirs   []string
	noFind bool
}

// treeFlagNames are the flags of treeFlags that are only for a tree that is not adopted.
var treeFlagNames = []string{"host", "pid", "cgroup", "unit", "container", "volume", "no-find-volumes", "job", "accept", "address", "link", "network", "publish", "fallback"}

const resetUsage = "let its moves reset the connections that cannot move with it"

const jobUsage = "timer, socket or path unit, or cron FILE[#TEXT], that runs only where the service is; JOB:stay leaves one behind (repeatable)"

const acceptUsage = "KIND:THING that a refusal has named, which then refuses no move and no protection (repeatable)"

func (t *treeFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&t.host, "host", "", "host that runs the service (default: this machine)")
	flags.IntVar(&t.given.Find.Pid, "pid", 0, "pid of the program's topmost process, as seen on the host")
	flags.StringVar(&t.given.Find.Cgroup, "cgroup", "", "cgroup v2 path below the mount point; its topmost process is the root")
	flags.StringVar(&t.given.Find.Unit, "unit", "", "systemd unit, such as postgresql@17-main.service; its main process is the root")
	flags.StringVar(&t.given.Find.Container, "container", "", "running container, as docker:NAME or podman:NAME")
	flags.StringArrayVar(&t.dirs, "volume", nil, "host directory or file of the service, as PATH[:shared]; moves with the service unless shared (repeatable)")
	flags.StringArrayVar(&t.given.Jobs, "job", nil, jobUsage)
	flags.StringArrayVar(&t.given.Accepted, "accept", nil, acceptUsage)
	flags.BoolVar(&t.noFind, "no-find-volumes", false, "take no local files along, and only the volumes and jobs that are named")
	flags.BoolVar(&t.given.ResetConnections, "reset-connections", false, resetUsage)
	flags.Var((*fallbackFlag)(&t.given.Fallback), "fallback", fallbackUsage)
	flags.Var((*addressFlag)(&t.given.Address), "address", "host address that moves with the service, such as 10.0.0.51/24")
	flags.StringVar(&t.given.Network, "network", "", networkUsage)
	flags.Var((*portsFlag)(&t.given.Publish), "publish", "TCP port of the service to which every worker's host leads; needs --network (repeatable)")
	flags.StringVar(&t.given.Link, "link", "", "host interface for --address (default: the one that has the address)")
}

// spec returns the valid spec that adopts the tree under a name. It also gives the host its default.
func (t *treeFlags) spec(name string) (s workload.Spec, err error) {
	s = t.given.Addressed(workload.Spec{}).WithDecisions(t.given.Accepted, nil)
	s.Name, s.Kind, s.FindVolumes = name, workload.Adopt, !t.noFind
	if s.Volumes, err = parseVolumes(t.dirs, false); err != nil {
		return s, err
	}
	if err = s.Validate(); err == nil && t.host == "" {
		t.host, err = thisHost()
	}
	return s, err
}
