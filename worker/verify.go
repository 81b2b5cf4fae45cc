package worker

import (
	"context"
	"time"

	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// Defaults of Config.VerifyEvery and Config.VerifyShare.
const (
	defaultVerifyEvery = 24 * time.Hour
	defaultVerifyShare = 0.1
)

// VerifyPoints implements workerapi.Calls.
func (a *Agent) VerifyPoints(ctx context.Context, name string, req workerapi.VerifyRequest) (out workerapi.Verified, err error) {
	if req.Renew {
		a.guard.Hurry(name)
		return out, nil
	}
	if req.Later {
		return out, a.pointStore.Unlock(name, req.Key)
	}
	out.Repaired, err = a.pointStore.Verify(ctx, name, req.Key)
	a.pointStore.TryAgain(name)
	out.Points = a.pointStore.WithTrials(name, a.pointStore.Points(name))
	return out, err
}

// suspectUnfilled marks the restore point in dir for verification if the filler, the process that loads a restored
// tree's memory from it, has failed.
func (a *Agent) suspectUnfilled(name, dir string) {
	var st workload.Status
	ctx, cancel := context.WithTimeout(context.Background(), endsWithin)
	defer cancel()
	wait.Until(ctx, 10*time.Millisecond, func() bool { // there is no event to wait for
		st = a.services.Brief(name)
		return !st.Filling
	})
	if st.Unfilled() {
		a.pointStore.Suspect(dir, "its memory could not be read: "+st.End.Detail)
	}
}

// endsWithin is how long it may take until the end of a tree whose filler has failed is recorded.
const endsWithin = 30 * time.Second
