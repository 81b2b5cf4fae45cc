package service

import (
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

func TestOnlyAGraceKillsAProgramThatDoesNotEnd(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	spec := underInit("w", "trap 'echo cannot save' TERM; echo ready; while :; do sleep 0.1; done")
	was := alpha.do(step{Do: "start", Epoch: 1, Spec: spec}).Status
	alpha.until("[ -s /var/lib/drover/workloads/w/output/stdout ]")
	spec.Env = append(spec.Env, "TZ=UTC")
	for _, order := range []string{"stop", "restart", "update"} {
		o := alpha.try(step{Do: order, Name: "w", Spec: spec, Epoch: 1, Limit: 300 * time.Millisecond})
		now := alpha.do(step{Do: "get", Name: "w"}).Status
		if !strings.Contains(o.Error, "left running") || now.Pid != was.Pid || !now.Spec.Equal(was.Spec) || now.Trouble == "" {
			t.Fatalf("%s ends with %q, and leaves %+v", order, o.Error, now)
		}
	}
	now := alpha.do(step{Do: "update", Spec: spec, Epoch: 1, Grace: 100 * time.Millisecond}).Status
	if now.State != workload.Running || now.Pid == was.Pid || now.Trouble != "" || now.Last.Detail != "signal KILL" {
		t.Errorf("an update with a grace leaves %+v", now)
	}

	alpha.do(step{Do: "checkpoint", Name: "w", Dir: "/root/paused", Final: migration.Stopped})
	if o := alpha.try(step{Do: "stop", Name: "w"}); !strings.Contains(o.Error, "is paused") {
		t.Errorf("the stop of a paused program: %+v", o)
	}
	alpha.do(step{Do: "stop", Name: "w", Signal: 9})
	alpha.do(step{Do: "rm", Name: "w"})
	alpha.sh("rm -r /root/paused")
	nothingLeft(t, bed, before)
}
