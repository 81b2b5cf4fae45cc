package session

import (
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// checkTracker refuses a move whose source would use CRIU's pre-dump, which can miss changed pages. Only a worker
// of an older release reports SoftDirty, and only a coordinator of an older release leaves it the choice.
func checkTracker(req workerapi.OpenRequest) error {
	source, asked := req.Inventory.Engine, req.Options.Tracker
	if source.SoftDirty && (asked == "softdirty" || asked == "" && !source.WPAsync) {
		return errs.New(errs.Refused, "%s runs an older release and would use the tracker softdirty, which can miss changed pages", req.Source.Host).
			WithNext("migrate with --tracker hash, or upgrade drover on the coordinators")
	}
	return nil
}
