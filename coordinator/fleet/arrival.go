package fleet

import (
	"context"
	"time"

	"drover/internal/model/reason"
)

// arrivalAnswerTime is what a host gets for its answer, beyond the time that it may wait.
const arrivalAnswerTime = 2 * time.Second

// ArrivalFaults returns what is still wrong after a time with a workload that has come to a host. If the host does not
// answer, or is of protocol.Previous, it returns nothing. Heartbeats report the same faults.
func (f *Fleet) ArrivalFaults(ctx context.Context, host, name string, within time.Duration) []reason.Reason {
	worker, err := f.Awake(host)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, within+arrivalAnswerTime)
	defer cancel()
	faults, _ := worker.CheckArrival(ctx, name, within)
	return boundProblems(faults)
}
