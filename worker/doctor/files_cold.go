package doctor

import (
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
)

// CheckFilesForStart checks, for a cold move, the files that the tree uses outside its volumes. The restarted workload
// gets this host's versions. That is intended for programs, but loses data in files that it writes.
func (dst *filesTarget) CheckFilesForStart(f *check.Findings, inv workerapi.Inventory) {
	var programs, libraries, others, logs, uncompared []string
	var unread []workerapi.File
	said := len(f.List)
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
		c := compare(inv, want, have, here)
		if c.differs == "" && leavesWrites(inv, want, have) {
			if want.Grows && mounts.Below("/var/log", want.Path) {
				logs = append(logs, want.Path)
				continue
			}
			c.differs = "is open for writing, and what the service writes until it stops would stay on " + inv.Host
		}
		switch {
		case c == comparison{} || lostInBoot(want.Path):
		case c.differs == "" && !want.Append && isProgram(want):
		case c.differs == "" && c.unread:
			unread = append(unread, want)
		case c.differs == "":
			uncompared = append(uncompared, want.Path)
		case want.Append && len(f.List)-said < check.NamesInDetail:
			f.Refuse("files", dst.fixFile(inv, want), "%s %s", want.Path, c.differs)
		case want.Append:
		case !here && isProgram(want) && runs(inv, want.Path):
			programs = append(programs, want.Path)
		case !here && isProgram(want):
			libraries = append(libraries, want.Path)
		case !isProgram(want):
			others = append(others, want.Path)
		}
	}
	if len(programs) > 0 {
		f.Refuse("files", f.PrepareOr(inv, "install it here: a cold move starts this host's programs"), "its program is not here: %s", check.Some(programs))
		f.Unprepared(inv)
	}
	if len(libraries) > 0 { // another version has other names; if the start does fail, the move is rolled back
		f.Warn("files", "copy what it needs from "+inv.Host, "it uses parts of programs that are missing here: %s", check.Some(libraries))
	}
	f.UndecidedEach(inv.Spec, "files", check.Differs, others, "copy it from "+inv.Host, "it uses %s, which is missing or differs here")
	for _, log := range logs {
		f.Undecided("files", check.Stays+log, carryWritten(inv, log), "what it logs until it stops stays on %s: %s", inv.Host, log)
	}
	f.UndecidedEach(inv.Spec, "files", check.Uncompared, uncompared, compareByHand, "compared by size and mode only: %s")
	dst.checkUnread(f, inv, unread)
	if len(f.List) == said {
		f.OK("files", "it starts with this host's programs and libraries")
	}
}

// leavesWrites reports whether the tree writes a file of which the target has only a copy. That the two are equal now
// is not enough: a restore would notice a later write by the file's size, but a start does not.
func leavesWrites(inv workerapi.Inventory, want, have workerapi.File) bool {
	isShared := slices.ContainsFunc(inv.Spec.Volumes, func(v workload.Volume) bool {
		return v.Shared && (mounts.Below(v.Inside, want.Path) || mounts.Below(v.Host, want.Path)) // a container's files have the host's paths
	})
	return want.Append && want.Mode&unix.S_IFMT == unix.S_IFREG && !isShared && !check.SameFile(want.Origin, have.Origin, false)
}

// lostInBoot reports whether a program must expect a file to be gone when it starts.
func lostInBoot(file string) bool {
	return slices.ContainsFunc([]string{"/run", "/tmp", "/dev", "/proc", "/sys"}, func(dir string) bool { return mounts.Below(dir, file) })
}

// runs reports whether one of the tree's processes is named after a program. The kernel cuts such names.
func runs(inv workerapi.Inventory, program string) bool {
	return slices.ContainsFunc(inv.Processes, func(p workerapi.Process) bool { return p.Comm != "" && strings.HasPrefix(path.Base(program), p.Comm) })
}
