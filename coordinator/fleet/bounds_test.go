package fleet

import (
	"reflect"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestOneHostCannotDescribeWorkloadsThatNobodyKnows(t *testing.T) {
	said := workload.Status{
		Name: "ghost", Epoch: 3, State: workload.Running, Spec: workload.Spec{Name: "ghost", Command: []string{"sh"}}, Trouble: "anything", Cgroup: "/anywhere", Pid: 7,
	}
	hb := api.Heartbeat{Facts: workerapi.HostFacts{Name: "beta", Address: "beta:7202"}, Workloads: []workload.Status{said}}
	got, err := bounded(hb, func(string) bool { return false })
	if want := (workload.Status{Name: "ghost", Epoch: 3, State: workload.Running}); err != nil || !reflect.DeepEqual(got.Workloads, []workload.Status{want}) {
		t.Errorf("got %+v, %v", got.Workloads, err)
	}
}

func TestAHostReportsFewProblemsAndOnlyItsOwnKinds(t *testing.T) {
	said := make([]reason.Reason, 100)
	said[0].Code, said[1].Code, said[2].Code = reason.NetworkOverlaps, reason.HostSilent, reason.StartFilesDiffer
	said[3].Code, said[4].Code, said[5].Code = reason.ServiceDown, reason.ServiceStopped, reason.DiskFull
	said[6].Code, said[7].Code = reason.VolumeMissing, reason.MountPending
	said[8].Code, said[9].Code = reason.KeeperTooOld, reason.ServerElsewhere
	said[10].Code = reason.ArrivalFaulty
	got := boundProblems(said)
	if !reflect.DeepEqual(got[6:11], said[6:11]) {
		t.Errorf("the problems of volumes, a keeper, a client and an arrival became %+v", got[6:11])
	}
	if !reflect.DeepEqual(got[3:6], said[3:6]) {
		t.Errorf("the problems of a project and a disk became %+v", got[3:6])
	}
	if len(got) != maxProblems || got[0].Code != reason.NetworkOverlaps || got[1].Code != reason.RepairFailed || got[2].Code != reason.StartFilesDiffer {
		t.Errorf("got %+v", got)
	}
}
