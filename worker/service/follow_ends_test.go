package service

import (
	"context"
	"testing"
	"time"

	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// systemd stops a container's scope and the worker at the same time. Were the end taken for the container's own, no boot
// would start it.
func TestAWorkerThatIsEndingStillSeesThatItsHostShutsDown(t *testing.T) {
	was := shuttingDown
	t.Cleanup(func() { shuttingDown = was })
	shuttingDown = func(ctx context.Context) bool { return ctx.Err() == nil }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	svc, r := (&Host{here: &resources.Host{RunDir: t.TempDir()}, services: map[string]*Service{}}).service("box"), records.Record{Spec: workload.Spec{Name: "box"}, State: workload.Running}
	if svc.noteEnd(ctx, &r, keeper.State{}, false); r.End.Cause != workload.HostDown || r.State != workload.Lost {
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
		if r.Apply("now", restart.HostBooted{Enabled: c.boots}); r.State != c.state || r.End.Restarting != c.starts || r.StartDue != c.starts {
			t.Errorf("%+v: it is %s, %+v, due: %t", c, r.State, r.End, r.StartDue)
		}
	}
}

func TestACommandHasFinishedOnlyIfItsStatusIsKnown(t *testing.T) {
	was := shuttingDown
	t.Cleanup(func() { shuttingDown = was })
	shuttingDown = func(context.Context) bool { return false }
	for _, c := range []struct {
		what     string
		between  records.Between
		exit     keeper.State
		want     workload.Cause
		restarts bool
	}{
		{"it exits with 0", records.Between{}, keeper.State{Known: true}, workload.Finished, false},
		{"it dies with its keeper", records.Between{}, keeper.State{}, workload.Crashed, true},
		{"drover stops it", records.Between{Stopping: records.ByOrder}, keeper.State{}, workload.StoppedBy, false},
		{"it stops after its cold move was given up", records.Between{StopPending: true}, keeper.State{Known: true}, workload.Restarted, true},
		{"drover stops that one", records.Between{StopPending: true, Stopping: records.ByOrder}, keeper.State{Known: true}, workload.StoppedBy, false},
	} {
		r := records.Record{Spec: workload.Spec{Name: "db", Kind: workload.Run, Restart: workload.OnFailure}, State: workload.Running, Between: c.between}
		svc := (&Host{here: &resources.Host{RunDir: t.TempDir()}, services: map[string]*Service{}}).service("box")
		if svc.noteEnd(t.Context(), &r, c.exit, false); r.End.Cause != c.want || r.End.Restarting != c.restarts || r.Armed("") != c.restarts {
			t.Errorf("%s: %+v", c.what, r.End)
		}
	}
}

func TestAServiceWasStoppedOnlyIfItsStopWasClean(t *testing.T) {
	type (
		exit = supervisor.Exit
		now  = supervisor.Now
	)
	zero, killed := exit{Known: true}, exit{Known: true, Signal: 9}
	for _, c := range []struct {
		what string
		exit exit
		now  now
		want workload.Cause
	}{
		{"it exits with 0", zero, now{}, workload.Finished},
		{"only its manager knows that", exit{}, now{State: supervisor.State{Exit: zero}}, workload.Finished},
		{"nobody knows how it ended", exit{}, now{}, workload.Crashed},
		{"it is stopped", zero, now{Ordered: true}, workload.StoppedBy},
		{"a JVM is stopped", exit{Known: true, Code: 143}, now{Ordered: true, Failure: "exit-code"}, workload.StoppedBy},
		{"it fails in its stop", exit{Known: true, Code: 1}, now{Ordered: true, Failure: "exit-code"}, workload.Crashed},
		{"its stop command fails", zero, now{Failure: "exit-code"}, workload.Crashed},
		{"its stop times out", zero, now{Ordered: true, Failure: "timeout"}, workload.Crashed},
		{"docker kills it in a stop", killed, now{Ordered: true}, workload.Crashed},
		{"somebody restarts it, on a kernel that keeps no status", exit{}, now{Up: true, Main: 7}, workload.Restarted},
		{"its manager restarts it there", exit{}, now{Up: true, Main: 7, Automatic: true}, workload.Crashed},
	} {
		s, _ := restart.Next(restart.State{Managed: true}, restart.TreeEnded{
			At: time.Unix(1e9, 0), Exit: c.exit, ShuttingDown: restart.Is(false), Manager: restart.Is(managerStatus(c.now)), StoppedWith: restart.Is(""),
		})
		if s.End.Cause != c.want {
			t.Errorf("%s: it %s", c.what, s.End)
		}
	}
}
