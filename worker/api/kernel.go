package api

import "slices"

// KernelFeature is something that a host's kernel lacks, and that drover would use.
type KernelFeature struct {
	Name  string `json:"name"`  // such as FeatureWP; later releases add others
	Since string `json:"since"` // the first Linux that has it, such as "6.12.11"
	Cost  string `json:"cost"`  // of doing without it, for users
}

// The names of the kernel features that the doctor asks for.
const (
	FeatureWP          = "wp tracker"
	FeatureCacheEvents = "page cache events"
	FeatureCtimeEvents = "ctime events"
)

// CheckPause is the name of the findings that say how the source's kernel affects the pause. They only inform.
const CheckPause = "pause"

// Lacks returns the named feature if the host's kernel is known to lack it.
func (f HostFacts) Lacks(name string) (KernelFeature, bool) {
	if i := slices.IndexFunc(f.KernelLacks, func(k KernelFeature) bool { return k.Name == name }); i >= 0 {
		return f.KernelLacks[i], true
	}
	return KernelFeature{}, false
}

// TrackerCost says what a tracker means for a workload's pauses. It returns "" for one that this release does not know.
func TrackerCost(tracker string) string {
	return map[string]string{
		"wp":        "the shortest pauses",
		"softdirty": "short pauses; each round holds up page faults briefly",
		"hash":      "each pause grows by about 0.3 s for each GiB",
	}[tracker]
}
