// Package site recovers a site's workloads in stages. The API and a site's file call a stage a group; it has nothing to
// do with the groups that placement keeps apart. Start with InOrder, which drills use too, then Recover. Sites owns the
// recoveries that a leader runs.
package site

import (
	"context"

	"drover/coordinator/api"
)

// InOrder calls do with each stage and the index of its first workload, until one does not work and does not say to go
// on. It then calls skip with each workload that is left, and the name of that stage. If ctx ended first, that is "".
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
