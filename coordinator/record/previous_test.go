package record

import (
	"reflect"
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/testenv/protocoltest"
)

// onceRisen are the changes that are proposed only once the level has risen.
var onceRisen = []Type{TypeOperationPut, TypeHostDecide, TypeNoRepeat, TypeTunnelEncrypt, TypeTunnelKeysRotate}

func TestEachFieldThatThePreviousReleaseLacksIsKeptFromIt(t *testing.T) {
	var types []reflect.Type
	for _, decode := range decoders {
		change, err := decode([]byte("{}"))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(onceRisen, change.kind()) {
			types = append(types, reflect.TypeOf(change))
		}
	}
	protocoltest.Check(t, types, func(v any) any {
		if takeOver, ok := v.(WorkloadTakeOver); ok && takeOver.Migration != nil { // it is derived from surveys, which have none of these
			m := *takeOver.Migration
			m.Crash, m.Findings, m.Faults = reason.Reason{}, nil, nil
			m.Transitions, m.Resolutions, m.Passed, m.Proven, m.Ballot = nil, nil, nil, nil, nil
			m.Request, m.NotLive, m.Repeat, m.Repeats = nil, false, api.Repeat{}, ""
			takeOver.Migration = &m
			v = takeOver
		}
		return forPrevious(v.(Change))
	}, "Spec.accepted", "Operator.logs", "Lease.guarantors", "LeaseReissue.guarantors", "Expiry.revoked",
		"PlanSpec.split", "PlanSpec.dry_run", // a maintenance without split gives none to its plans, and a dry run is not recorded
		"Recovery.unrestorable", "DrillResult.next_start", // neither is recorded before the level rises
		"Workload.rank",                                      // no workload has one before the level rises
		"Warning.decision", "Warning.code", "Warning.member", // a plan's warnings are shown, and never recorded
	)
}
