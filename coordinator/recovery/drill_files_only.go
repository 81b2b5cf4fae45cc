package recovery

import (
	"context"

	"drover/coordinator/record"
)

// hasFilesOnly reports whether the point that a workload would be drilled from has no processes. Such a point is only
// read, so the other members of its set must not wait for a copy.
func (d *drill) hasFilesOnly(ctx context.Context, w record.Workload) bool {
	if !w.Spec.IsContainer() {
		return false
	}
	point, err := d.choose(ctx, w, d.req.To)
	return err == nil && point.Contents.FilesOnly != ""
}
