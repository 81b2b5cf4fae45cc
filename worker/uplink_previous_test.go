package worker

import (
	"testing"

	"drover/coordinator/api"
	"drover/testenv/protocoltest"
)

func TestEachFieldThatACoordinatorOfThePreviousReleaseLacksIsKeptFromIt(t *testing.T) {
	protocoltest.Check(t, protocoltest.Requests[api.Calls](), func(v any) any {
		switch v := v.(type) {
		case api.Heartbeat:
			return forPrevious(v)
		case api.Pulse:
			return nil // it has parts of a heartbeat
		}
		return v
	}, "Spec.accepted", "Operator.logs", "RecoveryKeyRequest.apart",
		// An operator's orders, which that coordinator refuses.
		"PlanSpec.split", "PlanSpec.dry_run", "DrainRequest.split", "MaintenanceSpec.split", "ReturnRequest.split", "RemoveHostOptions.force",
		// Only repeats what the coordinator has said of a service.
		"RunRequest.rank")
}
