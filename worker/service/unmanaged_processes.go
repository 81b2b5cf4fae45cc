package service

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// unmanagedProcesses lists the host's processes, except init, kernel threads, drover's own, and those in cgroups for which
// managed returns true.
func unmanagedProcesses(managed func(cgroup string) bool) (all []unmanagedProcess, err error) {
	pids, err := proc.All()
	if err != nil {
		return nil, errs.New(errs.Failed, "list processes: %w", err)
	}
	listening := map[string]map[uint64]listeningPort{} // by network namespace and inode
	for _, pid := range pids {
		st, err := proc.Stat(pid)
		if err != nil || pid == 1 || st.Kernel || st.Zombie() && st.Threads < 2 {
			continue
		}
		group, err := proc.Cgroup(strconv.Itoa(pid))
		if err != nil || managed(group) || isDrover(pid) {
			continue
		}
		p := unmanagedProcess{Pid: pid, Parent: st.Parent, Comm: st.Comm, Cgroup: group}
		network := proc.Namespace(pid, "net")
		if len(listening[network]) == 0 { // also retries if the previous process ended while its tables were read
			listening[network] = listeners(pid)
		}
		for d := range proc.Descriptors(pid) {
			inode, _ := proc.SocketInode(d.Object())
			if port, ok := listening[network][inode]; ok {
				p.Ports = append(p.Ports, port)
			}
		}
		if st.Comm == "conmon" {
			p.Monitors = monitored(pid)
		}
		all = append(all, p)
	}
	return all, nil
}

// isDrover reports whether a process runs drover, also one that has been upgraded since.
func isDrover(pid int) bool {
	exe, _ := os.Readlink(proc.Path(pid, "exe"))
	return pid == os.Getpid() || filepath.Base(strings.TrimSuffix(exe, " (deleted)")) == "drover"
}

// monitored returns the id of a conmon's container, if podman has started it.
func monitored(pid int) string {
	line, _ := os.ReadFile(proc.Path(pid, "cmdline"))
	args := strings.Split(string(line), "\x00")
	if i := slices.Index(args, "-c"); i > 0 && i+1 < len(args) && slices.Contains(args, "--exit-command") {
		return args[i+1]
	}
	return ""
}
