package programs

import (
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

func TestOrdersKillNoUnitAndNoticeAFailedStart(t *testing.T) {
	s := unitCluster(t)
	const logs = "ExecStartPre=sh -c 'echo start %N >> /opt/moods/order'\nExecStop=sh -c 'echo stop %N >> /opt/moods/order'"
	on(t, s.Alpha, moody+"\n"+
		onlyUnit("asked", "[Service]", "ExecStart=/opt/moody /opt/moods/asked", "ExecStop=true", "TimeoutStopSec=1")+
		onlyUnit("wrapped", "[Service]", "ExecStart=sh -c '/opt/moody /opt/moods/wrapped; true'", "TimeoutStopSec=1")+
		onlyUnit("picky", "[Service]", "ExecStart=sh -c 'test ! -e /opt/moods/mistake && exec sleep infinity'")+
		onlyUnit("store", "[Service]", "ExecStart=sleep infinity", logs)+
		onlyUnit("flushes", "[Unit]", "After=store.service", "[Service]", "ExecStart=sleep infinity",
			"ExecStop=sh -c 'until test -e /opt/moods/flushed; do sleep 0.1; done; systemctl is-active store && kill -0 $MAINPID'", logs)+
		onlyUnit("back", "[Service]", "ExecStart=sleep infinity", logs)+
		onlyUnit("bound", "[Unit]", "BindsTo=back.service", "After=back.service", "[Service]", "ExecStart=sleep infinity")+
		onlyUnit("front", "[Unit]", "Requires=back.service", "After=back.service", "[Service]", "ExecStart=sleep infinity", logs))
	adopt := func(t *testing.T, unit string) {
		on(t, s.Alpha, "systemctl start "+unit)
		s.Do(t, "adopt", unit, "--unit", unit, "--host", "alpha")
	}
	t.Run("a program that cannot save", func(t *testing.T) {
		adopt(t, "asked")
		w := s.Workload(t, "asked")
		failsAs(t, s, errs.Failed, []string{"left running"}, "restart", "asked")
		awaitHalfStopped(t, s, "asked", true)
		on(t, s.Alpha, "touch /opt/moods/asked.now")
		w = awaitNext(t, s, w, workload.Restarted)
		s.Do(t, "restart", "asked", "--grace", "500ms")
		awaitNext(t, s, w, workload.Restarted)
	})
	t.Run("one behind a shell that ends", func(t *testing.T) {
		adopt(t, "wrapped")
		const program = "pgrep -f '^/bin/sh /opt/moody /opt/moods/wrapped'"
		was := on(t, s.Alpha, program)
		failsAs(t, s, errs.Failed, []string{"left running"}, "restart", "wrapped")
		failsAs(t, s, errs.Failed, []string{"left running"}, "stop", "wrapped")
		if now := on(t, s.Alpha, program); !strings.HasPrefix(now, was) {
			t.Errorf("its program was %s, and is %s", was, now)
		}
		s.Do(t, "stop", "wrapped", "--signal", "KILL")
		on(t, s.Alpha, "! "+program)
		s.Do(t, "start", "wrapped")
	})
	t.Run("a start that fails", func(t *testing.T) {
		adopt(t, "picky")
		on(t, s.Alpha, "touch /opt/moods/mistake")
		failsAs(t, s, errs.Failed, []string{"crashed"}, "restart", "picky")
		failsAs(t, s, errs.Failed, []string{"crashed"}, "start", "picky")
		on(t, s.Alpha, "rm /opt/moods/mistake")
		s.Do(t, "start", "picky")
	})
	t.Run("units keep their order", func(t *testing.T) {
		adopt(t, "back")
		adopt(t, "front")
		s.Do(t, "label", "service", "back", "front", "drover/set=shop")
		on(t, s.Alpha, "systemctl start bound; rm /opt/moods/order")
		s.Do(t, "restart", "set/shop")
		if got := on(t, s.Alpha, "cat /opt/moods/order"); got != "stop front\nstop back\nstart back\nstart front" {
			t.Errorf("systemd has done:\n%s", got)
		}
		soon(t, s.Alpha, "systemctl is-active bound")
	})
	t.Run("also if the leader dies while the first one stops", func(t *testing.T) {
		adopt(t, "store")
		adopt(t, "flushes")
		s.Do(t, "label", "service", "store", "flushes", "drover/set=pair")
		on(t, s.Alpha, "rm /opt/moods/order")
		id := fixture.Read(t, s, fixture.Of((*client.Client).Submit, api.OperationRequest{Verb: api.VerbRestart, Target: "set/pair"})).ID
		soon(t, s.Alpha, "test -e /etc/systemd/system/store.service.d/zz-drover.conf && systemctl is-active flushes | grep deactivating")
		fixture.Check(t, s.Coordinators[0].Restart(t.Context()))
		operation := fixture.Of((*client.Client).Operation, id)
		fixture.Await(t, s, "the next leader has given its orders", operation, func(o api.Operation) bool { return o.Continued > 0 && len(o.Reports) >= 2 })
		on(t, s.Alpha, "touch /opt/moods/flushed")
		if o := fixture.Await(t, s, "it has ended", operation, api.Operation.HasEnded); o.Failure != nil {
			t.Errorf("it has failed: %+v", o.Failure)
		}
		if got := on(t, s.Alpha, "cat /opt/moods/order"); got != "stop flushes\nstop store\nstart store\nstart flushes" {
			t.Errorf("systemd has done:\n%s", got)
		}
	})
}
