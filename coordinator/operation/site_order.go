package operation

import (
	"context"

	"drover/coordinator/api"
)

// The files site*.go recover a site's workloads in stages. The API and a site's file call a stage a group; it has nothing
// to do with the groups that placement keeps apart. Start with InOrder, which drills use too, then RecoverSite. Sites
// owns the recoveries that a leader runs.

// InOrder calls do for each stage, with the index of the stage's first workload. It stops when ctx is done, or when a
// stage fails whose OnFailure is not api.GroupContinue. It then calls skip for each remaining workload, with the name
// of the failed stage, or "" if ctx ended first.
func InOrder(
	ctx context.Context, stages []api.Group, do func(first int, stage api.Group) (works bool), skip func(i int, failed string),
) {
	first, failed := 0, ""
	for _, stage := range stages {
		if failed != "" || ctx.Err() != nil {
			for i := range stage.Workloads {
				skip(first+i, failed)
			}
		} else if !do(first, stage) && stage.OnFailure != api.GroupContinue && ctx.Err() == nil {
			failed = stage.Name
		}
		first += len(stage.Workloads)
	}
}
