package protection

import (
	"slices"

	"drover/internal/advice"
	workerapi "drover/worker/api"
)

// noteLosses remembers the doctor's warnings of state that a workload's points would lack, for the answer to Protect.
func (pr *Protector) noteLosses(name string, findings []workerapi.Finding) {
	losses := slices.DeleteFunc(slices.Clone(findings), func(f workerapi.Finding) bool {
		return f.Grade != workerapi.Warning || !slices.Contains([]string{"semaphores", "message queues", "shm", "data", checkFilesOnly}, f.Check)
	})
	for i, f := range losses {
		losses[i].Mend = advice.ForSnapshot(f.Mend)
	}
	if pr.losses.Delete(name); len(losses) > 0 {
		pr.losses.Store(name, losses)
	}
}

// takeLosses returns what noteLosses has remembered, and forgets it.
func (pr *Protector) takeLosses(name string) []workerapi.Finding {
	noted, _ := pr.losses.LoadAndDelete(name)
	losses, _ := noted.([]workerapi.Finding)
	return losses
}
