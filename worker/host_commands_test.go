package worker

import (
	"context"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/protection"
)

// oneTree is a host's workloads: one, in some state.
type oneTree struct {
	workloadCalls
	state    workload.State
	fallback workload.Fallback
}

func (o oneTree) Workloads(context.Context) ([]workload.Status, error) {
	return []workload.Status{{Name: "db", State: o.state, Spec: workload.Spec{Fallback: o.fallback}}}, nil
}

func TestAHostRefusesCommandsWhileATreeLivesOrIfItIsToldTo(t *testing.T) {
	for state, may := range map[workload.State]bool{
		workload.Running: false, workload.Stopped: false, workload.HeldState: false, workload.Exited: true,
	} {
		a := &Agent{workloadCalls: oneTree{state: state}, guard: &protection.Guard{}}
		if err := a.objectToCommand(); (err == nil) != may {
			t.Errorf("with a tree that is %s: %v", state, err)
		}
		a.workloadCalls = oneTree{state: state, fallback: workload.Stay}
		if err := a.objectToCommand(); (err == nil) != (state != workload.HeldState) {
			t.Errorf("with a tree that stays and is %s: %v", state, err)
		}
		a.cfg.RefuseCommands = true
		if _, err := a.Command(t.Context(), workerapi.CommandOrder{Check: true}); err == nil || a.objectToCommand() == nil {
			t.Error("it takes commands that it is to refuse")
		}
	}
}
