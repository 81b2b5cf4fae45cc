package doctor

import (
	"fmt"
	"slices"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// neededSince lists kernel features that a tree may use implicitly, with the version that added them.
var neededSince = []struct {
	major, minor int
	what         string
	kind         string // only a tree that has this kind of memory needs it (Inventory.Needs); "": every tree
}{
	{5, 2, "cgroup v2's freezer, which holds a service", ""},
	{5, 13, "restartable sequences that can be restored, which every program with glibc 2.35 or later uses", ""},
	{6, 3, "memfds that are sealed against execution (MFD_NOEXEC_SEAL), which the service has", workerapi.ExecSealed},
	{6, 3, "PR_SET_MDWE, by which the service has MemoryDenyWriteExecute=", workerapi.WriteExecDenied},
	{6, 4, "PR_SET_MEMORY_MERGE, by which the service has MemoryKSM=", workerapi.Merged},
	{6, 10, "sealed mappings (mseal), which the service has", workerapi.Sealed},
	{6, 11, "memory that may be dropped (MAP_DROPPABLE), which the service has: glibc 2.41 and later keep random numbers there", workerapi.Droppable},
	{6, 13, "guard pages without a mapping of their own (MADV_GUARD_INSTALL), which the service has: glibc 2.42 and later put them below the stacks of threads",
		workerapi.Guarded},
}

// CheckVersions checks that the target's CRIU and kernel are recent enough for the tree.
func (dst *machineTarget) CheckVersions(f *check.Findings, inv workerapi.Inventory) {
	source, target := inv.Engine, dst.Facts.Engine
	checkCRIU(f, inv.Host, source, target)
	if !check.OlderKernel(target.Kernel, source.Kernel) {
		f.OK("kernel", "Linux %s, not older than the source's %s", target.Kernel, source.Kernel)
		return
	}
	for _, n := range slices.Backward(neededSince) { // the advice names the newest that it needs
		at := fmt.Sprintf("%d.%d", n.major, n.minor)
		if check.OlderKernel(target.Kernel, at) && !check.OlderKernel(source.Kernel, at) && (n.kind == "" || slices.Contains(inv.Needs, n.kind)) {
			f.Refuse("kernel", "boot Linux "+at+" or later, or use --mode cold", "Linux %s here, %s on the source: it lacks %s", target.Kernel, source.Kernel, n.what)
			return
		}
	}
	f.OK("kernel", "Linux %s, older than the source's %s, but lacks nothing that is known to matter", target.Kernel, source.Kernel)
}

// checkCRIU checks that the target's CRIU can restore the source's images. from is the source's host name.
func checkCRIU(f *check.Findings, from string, source, target engine.Features) {
	untested := func(host string, e engine.Features) {
		f.Warn("criu", "upgrade drover on "+host+", or try a checkpoint and its restore there first", "the drover on %s was not tested with its CRIU %s", host, e.Version)
	}
	switch {
	case source.Unfit != "":
		f.Refuse("criu", source.Fix(), "on %s: %s", from, source.Unfit)
	case target.Unfit != "":
		f.Refuse("criu", target.Fix(), "%s", target.Unfit)
	case target.Version == "":
		f.Refuse("criu", "install CRIU "+source.Version, "there is no working CRIU here")
	case engine.Older(target.Version, source.Version):
		f.Refuse("criu", "install CRIU "+source.Version+" or later on "+f.Host+"; its services and its worker can keep running",
			"CRIU %s here, %s on %s: CRIU cannot restore the images of a newer version", target.Version, source.Version, from)
	case target.Untested():
		untested(f.Host, target)
	case source.Untested():
		untested(from, source)
	case source.Version != target.Version:
		f.OK("criu", "CRIU %s here restores the images of %s; the service can move back once %s is upgraded too", target.Version, source.Version, from)
	default:
		f.OK("criu", "CRIU %s on both", target.Version)
	}
}
