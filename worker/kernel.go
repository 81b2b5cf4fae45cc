package worker

import (
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/kernelstate"
	"drover/internal/linux/oldkernel"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror/cachewatch"
	"drover/worker/network"
)

// This file finds what this host's kernel lacks, for the host's facts. It decides nothing: the code that uses a
// feature has its own fallback or refusal. docs/operations.md has the whole table. Start with kernelLacks.

// feature is a kernel feature with its probe. Without a probe, the kernel's version decides.
type feature struct {
	name         string
	major, minor int
	works        func() bool
	cost         string
}

// features are in the order of their weight for most users.
var features = []feature{
	{workerapi.FeatureCacheEvents, 6, 6, cachewatch.HasEvents, "the pause reads each changed file in full"},
	{workerapi.FeatureCtimeEvents, 6, 13, cachewatch.HasStamps, "the pause lists all names in a volume"},
	{"PAGEMAP_SCAN", 6, 7, proc.HasScan, "the pause grows with the address space that a service reserves"},
	{"BPF iterators over one process", 6, 1, nil, "the pause grows with a server's connections"},
	{"tcx", 6, 6, network.HasTCX, "leases and muting use a tc filter, so the link may have no ingress qdisc"},
	{"eventfd flags", 6, 5, readsSemaphores, "an eventfd with EFD_SEMAPHORE becomes a counter when it moves"},
	{"tmpfs noswap", 6, 4, hasNoswap, "a service's images can reach swap"},
	{"PR_SET_MDWE", 6, 3, nil, "a service that got MemoryDenyWriteExecute= that way cannot move here live"},
	{"MAP_DROPPABLE", 6, 11, nil, "a service that has such memory (glibc 2.41) cannot move here live"},
	{"guard pages", 6, 13, nil, "a service that has them (glibc 2.42) cannot move here live"},
	{"Landlock's signal scope", 6, 12, scopesSignals, "a drill of an adopted service can signal this host's processes"},
	{"exit status by pidfd", 6, 15, nil, "only its manager knows how an adopted service has ended"},
}

// kernelLacks returns what the kernel lacks. e has what the engine has found. The first call probes, which takes tens of
// milliseconds.
func kernelLacks(e engine.Features) []workerapi.KernelFeature {
	if e.WPAsync || e.Engine != "criu" || e.Kernel == "" { // without a kernel, the engine has not answered
		return probed()
	}
	wp := workerapi.KernelFeature{Name: workerapi.FeatureWP, Since: "6.12.11", Cost: "a slower tracker finds the changed pages"}
	return slices.Concat([]workerapi.KernelFeature{wp}, probed())
}

var probed = sync.OnceValue(func() []workerapi.KernelFeature {
	var name unix.Utsname
	_ = unix.Uname(&name) // it fails only for a bad address
	return lacking(features, unix.ByteSliceToString(name.Release[:]))
})

func lacking(all []feature, release string) (lacks []workerapi.KernelFeature) {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor) // every release begins so
	for _, f := range all {
		has := !oldkernel.Lacks(f.major, f.minor) && slices.Compare([]int{major, minor}, []int{f.major, f.minor}) >= 0
		if f.works != nil {
			has = f.works()
		}
		if !has {
			lacks = append(lacks, workerapi.KernelFeature{Name: f.name, Since: fmt.Sprintf("%d.%d", f.major, f.minor), Cost: f.cost})
		}
	}
	return lacks
}

func readsSemaphores() bool { return kernelstate.ListsSemaphores() || kernelstate.Load() == nil }

func hasNoswap() bool {
	if oldkernel.Lacks(6, 4) {
		return false
	}
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(fs)
	return unix.FsconfigSetFlag(fs, "noswap") == nil
}

func scopesSignals() bool {
	const withScopes = 6 // the version of Landlock's interface
	if oldkernel.Lacks(6, 12) {
		return false
	}
	version, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	return e == 0 && version >= withScopes
}
