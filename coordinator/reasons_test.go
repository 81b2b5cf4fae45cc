package coordinator

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/migration"
	"drover/internal/reason"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

var noon = time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)

// leadSince returns a lead that began at noon, to which alpha has said at that time what workloads it has.
func leadSince(said ...workload.Status) *lead {
	l := &lead{presence: newPresence(noon)}
	l.presence.hear(api.Heartbeat{Facts: workerapi.HostFacts{Name: "alpha"}, Workloads: said}, 0, noon.Add(10*time.Second))
	return l
}

func codes(why []reason.Reason) (all []string) {
	for _, r := range why {
		all = append(all, r.Code)
	}
	return all
}

func TestAHostSaysWhyItIsSilentOrTakesNothing(t *testing.T) {
	l := leadSince()
	for _, c := range []struct {
		what  string
		host  record.Host
		after time.Duration
		code  string
		since time.Time
	}{
		{what: "one that was just heard of", host: record.Host{Name: "alpha"}, after: 12 * time.Second},
		{"one that was heard of before", record.Host{Name: "alpha"}, time.Minute, reason.HostSilent, noon.Add(10 * time.Second)},
		{"one that this leader has never heard of", record.Host{Name: "beta"}, time.Minute, reason.HostSilent, noon},
		{"a cordoned one", record.Host{Name: "alpha", Cordoned: true, CordonAt: noon.Add(-time.Hour)}, 12 * time.Second, reason.HostCordoned, noon.Add(-time.Hour)},
		{"one that an older release cordoned", record.Host{Name: "alpha", Cordoned: true}, 12 * time.Second, reason.HostCordoned, time.Time{}},
	} {
		why := l.hostNow(c.host, noon.Add(c.after)).Reasons
		if c.code == "" {
			if len(why) > 0 {
				t.Errorf("%s: %+v", c.what, why)
			}
			continue
		}
		if len(why) != 1 || why[0].Code != c.code || !why[0].Since.Equal(c.since) || why[0].Command == "" {
			t.Errorf("%s: %+v, want %s since %s", c.what, why, c.code, c.since)
		}
	}
}

func TestAWorkloadSaysWhatIsWrongWithIt(t *testing.T) {
	runs := workload.Status{Name: "web", Epoch: 1, State: workload.Running}
	ails := runs
	ails.Trouble, ails.TroubleSince = "its address cannot be shown", noon
	for _, c := range []struct {
		what  string
		said  []workload.Status
		life  record.Life
		after time.Duration
		state workload.State
		want  []string
	}{
		{"one that runs", []workload.Status{runs}, record.Started, 0, workload.Running, nil},
		{"one whose host has trouble with it", []workload.Status{ails}, record.Started, 0, workload.Running, []string{reason.WorkloadTrouble}},
		{"one whose host is silent", []workload.Status{runs}, record.Started, time.Minute, workload.Silent, []string{reason.HostSilent}},
		{"one that went down with its host", nil, record.Lost, time.Minute, workload.Lost, []string{reason.WorkloadLost}},
		{"one that its host does not have", nil, record.Started, 0, workload.Lost, []string{reason.WorkloadLost}},
		{"one that may have been started", nil, record.Starting, 0, workload.Starting, []string{reason.WaitsForHost}},
		{"one that has ended on a silent host", nil, record.Exited, time.Minute, workload.Exited, nil},
	} {
		w := record.Workload{Name: "web", Owner: "alpha", Epoch: 1, Life: c.life, Since: noon.Add(-time.Minute)}
		got := leadSince(c.said...).workloadNow(w, noon.Add(10*time.Second+c.after))
		if got.Status.State != c.state {
			t.Errorf("%s is %s, not %s", c.what, got.Status.State, c.state)
		}
		if diff := cmp.Diff(c.want, codes(got.Reasons)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}

func TestAMigrationSaysSinceWhenItWaitsThoughTheLeaderDies(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		id := c.waits(migration.Released, "beta", workerapi.MoveOptions{})
		c.aMinuteLater(id, migration.Released)
		waits := func() reason.Reason {
			m := must(c.any().Migration(t.Context(), id))(t)
			return reason.Find(m.Reasons, reason.WaitsForProof)
		}
		first := waits()
		if age := time.Since(first.Since); age < 50*time.Second || age > time.Minute {
			t.Errorf("it waits since %s ago: %+v", age, first)
		}
		c.kill(c.leader())
		c.waitFor("the next leader says so too", func() bool { return waits().Code != "" })
		c.aMinuteLater(id, migration.Released)
		if then := waits(); !then.Since.Equal(first.Since) {
			t.Errorf("it said %+v, and the next leader %+v", first, then)
		}
		w := must(c.any().Workload(t.Context(), "redis"))(t)
		if reason.Find(w.Reasons, reason.WaitsForProof).Code == "" {
			t.Errorf("its workload says %+v", w.Reasons)
		}
	})
}

func TestAnAbortedMigrationSaysThatSomebodyAskedForIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").copyFor = time.Minute
		c.addHost("beta")
		c.run("redis", "alpha")
		id := c.migrate("redis", "beta", workerapi.MoveOptions{}).ID
		must(c.any().AbortMigration(t.Context(), id, "wrong host"))(t)
		m := c.finish(id)
		if diff := cmp.Diff([]string{reason.AskedFor}, codes(m.Reasons)); diff != "" || m.Reasons[0].Text != "wrong host" {
			t.Errorf("it says %+v", m.Reasons)
		}
	})
}

func TestTheCoordinatorsSayWhatIsWrongWithThem(t *testing.T) {
	up := func(name string, reads int) api.CoordinatorState {
		return api.CoordinatorState{Name: name, Healthy: true, Reads: reads}
	}
	down := api.CoordinatorState{Name: "c3"}
	waiting := []api.ClusterKey{{Signs: true}, {Since: noon, Waiting: []string{"host alpha"}}}
	for _, c := range []struct {
		what string
		is   api.ClusterStatus
		want []string
	}{
		{"all is well", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2)}}, nil},
		{"one is silent", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2), down}}, []string{reason.CoordinatorSilent}},
		{"nobody leads yet", api.ClusterStatus{Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 2)}}, []string{reason.WaitsForLeader}},
		{"nobody can lead", api.ClusterStatus{Coordinators: []api.CoordinatorState{up("c1", 2), down}}, []string{reason.CoordinatorSilent, reason.NoMajority}},
		{"one is of the first release", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2), up("c2", 0)}}, []string{reason.OlderRelease}},
		{"a new key waits", api.ClusterStatus{Leader: "c1", Coordinators: []api.CoordinatorState{up("c1", 2)}, Keys: waiting}, []string{reason.WaitsForMembers}},
	} {
		if diff := cmp.Diff(c.want, codes(clusterReasons(c.is))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}

func TestTheFormatRisesToWhatAllCoordinatorsRead(t *testing.T) {
	up := func(reads int) api.CoordinatorState {
		return api.CoordinatorState{Name: "c", Healthy: true, Reads: reads}
	}
	for _, c := range []struct {
		members []api.CoordinatorState
		want    int
		older   int
	}{
		{[]api.CoordinatorState{up(2), up(2)}, 2, 0},
		{[]api.CoordinatorState{up(2), up(0)}, 1, 1},
		{[]api.CoordinatorState{up(2), up(3)}, 2, 1},
		{[]api.CoordinatorState{up(2), {Name: "c"}}, 0, 0},
	} {
		if got, older := commonFormat(c.members); got != c.want || len(older) != c.older {
			t.Errorf("%+v: format %d, older %q", c.members, got, older)
		}
	}
}
