package workloads

import (
	"context"
	"testing"

	"drover/internal/workload"
	"drover/worker/internal/tree/records"
	"drover/worker/internal/tree/resources"
	"drover/worker/keeper"
)

// systemd stops a container's scope and the worker at the same time. Were the end taken for the container's own, no boot
// would start it.
func TestAWorkerThatIsEndingStillSeesThatItsHostShutsDown(t *testing.T) {
	was := shuttingDown
	t.Cleanup(func() { shuttingDown = was })
	shuttingDown = func(ctx context.Context) bool { return ctx.Err() == nil }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h, r := &Host{here: &resources.Host{RunDir: t.TempDir()}}, records.Record{Spec: workload.Spec{Name: "box"}, State: workload.Running}
	if h.ended(ctx, &r, keeper.State{}); r.End.Cause != workload.HostDown || r.State != workload.Lost {
		t.Errorf("it is %s: %+v", r.State, r.End)
	}
}

func TestAContainerWhoseRestartAPowerCutHasInterruptedWentDownWithItsHost(t *testing.T) {
	for _, c := range []struct {
		end           workload.End
		boots, starts bool
		state         workload.State
	}{
		{workload.End{Cause: workload.Restarted, Restarting: true}, true, true, workload.Lost},
		{workload.End{Cause: workload.Crashed, Restarting: true}, true, true, workload.Lost},
		{workload.End{Cause: workload.Restarted, Restarting: true}, false, false, workload.Lost},
		{workload.End{Cause: workload.StoppedBy}, true, false, workload.Exited},
	} {
		r := records.Record{State: workload.Exited, Boot: "before"}
		r.End, r.Service.Manager, r.Service.Name = &c.end, "podman", "box"
		if r = afterBoot(r, "now", c.boots); r.State != c.state || r.End.Restarting != c.starts || r.StartDue != c.starts {
			t.Errorf("%+v: it is %s, %+v, due: %t", c, r.State, r.End, r.StartDue)
		}
	}
}
