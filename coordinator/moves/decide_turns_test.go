package moves

import (
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func planned(id migration.ID, source, target string) record.Migration {
	m := view(migration.Copying).Migration
	m.ID, m.Source, m.Target, m.Plan = id, source, target, "p"
	return m
}

func TestWhoWaitsForACutOver(t *testing.T) {
	strict := true
	for _, c := range []struct {
		what   string
		change func(*record.Migration)
		after  time.Duration
		waits  bool
	}{
		{"from the same host", func(m *record.Migration) { m.Target = "c" }, 0, true},
		{"to the same host", func(m *record.Migration) { m.Source = "c" }, 0, true},
		{"between other hosts", func(m *record.Migration) { m.Source, m.Target = "c", "d" }, 0, false},
		{"of no plan", func(m *record.Migration) { m.Plan = "" }, 0, false},
		{"that is strict", func(m *record.Migration) { m.Options.DowntimeStrict = &strict }, 0, false},
		{"near its deadline", func(m *record.Migration) { m.Deadline = t0.Add(time.Second) }, 0, false},
		{"that is frozen already", func(m *record.Migration) { m.Phase = migration.Frozen }, 0, false},
		{"behind one that hangs", func(*record.Migration) {}, shortestTurn, false},
	} {
		var turns Turns
		turns.Ask(planned("first", "a", "b"), true, 0, t0)
		m := planned("second", "a", "b")
		c.change(&m)
		if ahead := turns.Ask(m, true, 0, t0.Add(c.after)); (ahead != nil) != c.waits {
			t.Errorf("a move %s waits for %+v", c.what, ahead)
		}
	}
}

func TestAVerdictEndsATurn(t *testing.T) {
	var turns Turns
	first, second := planned("first", "a", "b"), planned("second", "a", "c")
	turns.Ask(first, true, 0, t0)
	v := view(migration.Copying, source(workerapi.StepReady), target(workerapi.StepOpen))
	v.Ahead = turns.Ask(second, true, 0, t0)
	if a := Next(v)[0]; a.Do != Wake || a.Why.Code != reason.WaitsForTurn {
		t.Fatalf("before its turn it does %+v", a)
	}
	first.Phase = migration.Aborted
	turns.Ask(first, false, 0, t0)
	<-v.Ahead.Over
	if v.Ahead = turns.Ask(second, true, 0, t0); Next(v)[0].Do != Record {
		t.Errorf("in its turn it does %+v", Next(v)[0])
	}
}
