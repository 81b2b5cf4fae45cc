package fleet

import (
	"testing"

	"drover/testenv/protocoltest"
	workerapi "drover/worker/api"
)

func TestEachFieldThatAHostOfThePreviousReleaseLacksIsKeptFromIt(t *testing.T) {
	protocoltest.Check(t, protocoltest.Requests[workerapi.Calls](), func(v any) any {
		switch v := v.(type) {
		case workerapi.Inventory:
			return inventoryForPrevious(v)
		case workerapi.OpenRequest:
			v.Inventory = inventoryForPrevious(v.Inventory)
			return v
		}
		return v
	}, "Spec.accepted", "Inventory.links_to_volumes", "OpenRequest.restarting", "Needs.versions", "PrepareOrder.hosts", "PrepareOrder.unattended",
		"DrillRequest.trial", "MemberDrill.trial", // only a host that has asked for a trial gets this
		"DrillRequest.then_rehearsed", "MemberDrill.then_rehearsed", "DrillRequest.held", "MemberDrill.held", // only once all hosts are upgraded
	)
}
