package doctor

import (
	"fmt"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// From these sizes on, volumes lengthen the pause noticeably if the kernel reports no changes.
const (
	manyBytes = 64 << 20
	manyNames = 5000
)

// checkPause names the source's tracker, and what its kernel lacks as far as that lengthens this tree's pause. bytes and
// names measure the tree's volumes.
func checkPause(f *check.Findings, source workerapi.HostFacts, bytes int64, names int) {
	if source.Tracker == "" {
		return
	}
	text := fmt.Sprintf("tracker %s: %s", source.Tracker, workerapi.TrackerCost(source.Tracker))
	if wp, lacks := source.Lacks(workerapi.FeatureWP); lacks {
		text += "; wp needs Linux " + wp.Since
	}
	f.OK(workerapi.CheckPause, "%s", text)
	if k, lacks := source.Lacks(workerapi.FeatureCacheEvents); lacks && bytes >= manyBytes {
		f.OK(workerapi.CheckPause, "no %s (Linux %s): %s", k.Name, k.Since, k.Cost)
	}
	if k, lacks := source.Lacks(workerapi.FeatureCtimeEvents); lacks && names >= manyNames {
		f.OK(workerapi.CheckPause, "no %s (Linux %s): %s", k.Name, k.Since, k.Cost)
	}
}
