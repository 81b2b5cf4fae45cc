package files

import (
	"path"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/host/mounts"
)

// CheckFilesForStart checks, for a cold move, the files that the tree uses outside its volumes. The restarted workload
// gets this host's versions. That is intended for programs, but loses data in files that it writes.
func (dst *Target) CheckFilesForStart(f *base.Findings, inv workerapi.Inventory) {
	var programs, others []string
	said := len(f.List)
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
		c := compare(inv, want, have, here)
		switch {
		case c.differs == "" || lostInBoot(want.Path):
		case want.Append && len(f.List)-said < base.NamesInDetail:
			f.Refuse("files", dst.fixFile(inv, want), "%s %s", want.Path, c.differs)
		case want.Append:
		case !here && isProgram(want) && runs(inv, want.Path):
			programs = append(programs, want.Path)
		case !here || !isProgram(want):
			others = append(others, want.Path)
		}
	}
	if len(programs) > 0 {
		f.Refuse("files", f.PrepareOr(inv, "install it here: a cold move starts this host's programs"), "its program is not here: %s", base.Some(programs))
	}
	if len(others) > 0 {
		f.Warn("files", "copy what it needs from "+inv.Host, "it uses files that are missing or differ here: %s", base.Some(others))
	}
	if len(f.List) == said {
		f.OK("files", "it starts with this host's programs and libraries")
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
