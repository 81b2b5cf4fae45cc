package doctor

import (
	"context"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/supervisor"
)

// Listening returns the listeners in the network of a process, or in the host's for 0.
func Listening(pid int) []workerapi.Listener {
	if pid == 0 {
		return listeningPorts("/proc/thread-self/net")
	}
	return listeningPorts(proc.Path(pid, "net"))
}

// coldFindings says whether this host could stop a workload for a cold move, and start it again after a rollback.
func (d Doctor) coldFindings(ctx context.Context, w workload.Status, host string) []workerapi.Finding {
	f, err := &findings{host: host}, w.Spec.MayStartAnew()
	if d.MayMoveCold != nil {
		err = d.MayMoveCold(ctx, w)
	}
	if err != nil {
		f.no(workerapi.CheckCold, errs.NextOf(err), "%s", err)
	} else {
		f.ok(workerapi.CheckCold, "it is stopped here and started on the target: its memory and its connections do not move")
	}
	return f.list
}

// onlyLive marks the latest finding as one that does not concern a cold move.
func (f *findings) onlyLive() { f.list[len(f.list)-1].Live = true }

// judgeCold checks whether the host described by p can start the workload on its files.
func judgeCold(inv workerapi.Inventory, p place) []workerapi.Finding {
	f := &findings{host: p.facts.Name}
	judgeName(f, inv, p)
	if used := inv.Memory().Distinct; used > p.facts.MemoryFree {
		f.warn("memory", "free some, or choose another target", "%d MiB free, and it uses %d MiB on %s", p.facts.MemoryFree/mebibyte, used/mebibyte, inv.Host)
	}
	judgeDisks(f, inv, p.volumes)
	judgeRoot(f, inv, p)
	judgeDirectories(f, inv, p)
	judgeTargetVolumes(f, inv, p.volumes)
	judgeFoundHere(f, inv, p.found)
	judgeMounts(f, inv, p)
	judgeFilesForStart(f, inv, p)
	judgeNetwork(f, inv, p)
	judgeAccounts(f, inv, p)
	judgeUnitForStart(f, inv, p.unit)
	judgeHardening(f, inv, p.unit)
	judgeConfiguration(f, inv, p)
	judgeWorker(f, p.caps)
	return f.list
}

// judgeUnitForStart checks that this host's systemd can start the service.
func judgeUnitForStart(f *findings, inv workerapi.Inventory, o supervisor.Offer) {
	const check = "service manager"
	switch {
	case inv.Unit == "":
	case o.Cgroup == "":
		f.no(check, "install the service here, as it is on "+inv.Host, "systemd has no unit %s here, or it is masked: nothing could start it", inv.Unit)
	case o.Runs:
		f.no(check, "systemctl stop "+inv.Unit, "%s runs here already: it would be a second one", inv.Unit)
	default:
		f.ok(check, "systemd starts %s on the files that come", inv.Unit)
	}
}

// judgeFilesForStart looks at the files that the tree uses outside its volumes. The next tree has this host's. That is the
// point for programs, and loses data for files that it writes.
func judgeFilesForStart(f *findings, inv workerapi.Inventory, p place) {
	var programs, others []string
	said := len(f.list)
	for _, want := range inv.Files {
		have, here := p.files[want.Path]
		c := compare(inv, want, have, here)
		switch {
		case c.differs == "" || lostInBoot(want.Path):
		case want.Append && len(f.list)-said < namesInDetail:
			f.no("files", fixFile(inv, p, want), "%s %s", want.Path, c.differs)
		case want.Append:
		case !here && isProgram(want) && runs(inv, want.Path):
			programs = append(programs, want.Path)
		case !here || !isProgram(want):
			others = append(others, want.Path)
		}
	}
	if len(programs) > 0 {
		f.no("files", "install it here: a cold move starts this host's programs", "its program is not here: %s", some(programs))
	}
	if len(others) > 0 {
		f.warn("files", "copy what it needs from "+inv.Host, "it uses files that are missing or differ here: %s", some(others))
	}
	if len(f.list) == said {
		f.ok("files", "it starts with this host's programs and libraries")
	}
}

// lostInBoot reports whether a program must expect a file to be gone when it starts.
func lostInBoot(file string) bool {
	return slices.ContainsFunc([]string{"/run", "/tmp", "/dev", "/proc", "/sys"}, func(dir string) bool { return mounts.Below(dir, file) })
}

// runs reports whether one of the tree's processes is named after a program. The kernel cuts such names.
func runs(inv workerapi.Inventory, program string) bool {
	return slices.ContainsFunc(inv.Processes, func(p workerapi.Process) bool { return p.Comm != "" && strings.HasPrefix(path.Base(program), p.Comm) })
}
