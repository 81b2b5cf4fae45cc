package web

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

func TestTheActivitySaysWhatWasDone(t *testing.T) {
	const ada, leader = "operator:ada:admin", "coordinator:ceres"
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	shop, kernel := api.Subject{Kind: api.KindSet, Name: "shop"}, api.Subject{Kind: api.KindMaintenance, Name: "kernel"}
	o := api.Overview{
		Hosts:    []api.HostRow{{Name: "beta", State: "silent", LastSeen: at(62)}},
		Silences: []api.Silence{{Host: "alpha", From: at(50), Until: at(60)}},
		Moves: []api.MoveRow{
			{By: ada, Workload: "db", Set: "shop", Members: []string{"db", "web"}, Source: "a", Target: "b", Phase: migration.Done, Ended: at(40)},
			{By: ada, Workload: "db", Source: "b", Target: "a", Phase: migration.RolledBack, Ended: at(41)},
			{By: ada, Workload: "db", Plan: "drain-a", Phase: migration.Done, Ended: at(42)},
		},
		Audit: []api.AuditEntry{
			{By: ada, What: "host-cordon", On: "alpha", Effect: api.EffectOn},
			{By: ada, What: "host-cordon", On: "alpha", Effect: api.EffectOff},
			{By: ada, What: "plan-state", On: "p", Effect: api.EffectPaused},
			{By: ada, What: "plan-state", On: "p", Effect: api.EffectResumed},
			{By: ada, What: "plan-state", On: "p", Effect: api.EffectCancelled},
			{By: ada, What: "plan-state", On: "old"},
			{By: ada, What: "maintenance-put", On: "kernel of alpha", About: kernel},
			{By: leader, What: "plan-state", On: "kernel-drain-7", Effect: api.EffectDone},
			{By: leader, What: "maintenance-step", On: "kernel failed, alpha failed", About: kernel, Effect: api.EffectFailed},
			{By: ada, What: "maintenance-step", On: "kernel running, alpha waiting", About: kernel, Effect: api.EffectRepeated},
			{By: leader, What: "workload-recover", On: "mail"},
			{By: leader, What: "workload-return", On: "mail"},
			{By: leader, What: "workload-recover", On: "mail"},
			{By: leader, What: "workload-started", On: "mail"},
			{By: ada, What: "workload-recover", On: "db", About: shop},
			{By: ada, What: "workload-return", On: "db", About: shop},
			{By: ada, What: "admit", On: "db-1"},
			{By: ada, What: "workload-add", On: "cron", Effect: api.EffectAdopted},
			{By: ada, What: "workload-started", On: "cron"},
		},
	}
	for i := range o.Audit {
		o.Audit[i].Time = at(i)
	}
	slices.Reverse(o.Audit)
	operations := []api.Operation{
		{By: ada, Verb: api.VerbRecover, On: shop, State: api.OperationCancelled, CancelledBy: ada, Began: at(14), Ended: at(20)},
		{By: ada, Verb: api.VerbPrepare, On: api.Subject{Kind: api.KindHost, Name: "beta"}, State: api.OperationDone, Began: at(21), Ended: at(22)},
		{By: ada, Verb: api.VerbStop, On: shop, State: api.OperationFailed, Failure: &api.Failure{Error: "no"}, Began: at(23), Ended: at(24)},
		{By: ada, Verb: api.VerbRecover, On: shop, State: api.OperationRunning, Began: at(25)},
	}
	got := ""
	for _, e := range slices.Backward(events(o, operations)) {
		got += e.String() + "\n"
	}
	want := `ada cordoned alpha
ada uncordoned alpha
ada paused plan p
ada resumed plan p
ada cancelled plan p
ada steered plan old
ada began maintenance kernel of alpha
maintenance kernel has failed
ada resumed maintenance kernel to run its command again
drover began to recover mail
drover could not start or restore mail
drover recovered mail
ada adopted cron
ada began to recover set shop (cancelled by ada)
ada prepared host beta
ada tried to stop set shop (failed: no)
ada began to recover set shop (under way)
ada moved set shop from a to b
ada tried to move db from b to a (rolled back)
host alpha fell silent
host alpha answered again, after 10 s
host beta fell silent
`
	if got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestFiltersIgnoreCase(t *testing.T) {
	d := newDesk(t, "")
	d.open("activity?q=Shop")
	d.says("began to restart set shop", "not: made plan")
	d.open("drills?q=NGINX")
	d.says("nginx-12", "not: postgres-10")
}

func TestAFailedOperationIsListedUntilItIsRepeated(t *testing.T) {
	now := time.Now()
	op := func(id, on string, state api.OperationState, ago time.Duration) api.Operation {
		return api.Operation{ID: id, Verb: api.VerbRecover, On: api.Subject{Name: on}, State: state, Ended: now.Add(-ago)}
	}
	var listed []string
	for _, o := range openOperations([]api.Operation{
		op("runs", "a", api.OperationRunning, 0), op("mends", "b", api.OperationDone, 0), op("mended", "b", api.OperationFailed, time.Minute),
		op("failed", "c", api.OperationFailed, time.Hour), op("old", "d", api.OperationFailed, 48*time.Hour),
	}, now) {
		listed = append(listed, o.ID)
	}
	if strings.Join(listed, " ") != "runs failed" {
		t.Error(listed)
	}
}
