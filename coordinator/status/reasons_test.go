package status

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

var noon = time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)

func codes(why []reason.Reason) (all []string) {
	for _, r := range why {
		all = append(all, r.Code)
	}
	return all
}

// idle is the other parts of a leader that has no leases and no restore points.
type idle struct{}

func (idle) LeaseReasons(record.Workload, time.Time) []reason.Reason { return nil }
func (idle) HostReasons(record.Host) []reason.Reason                 { return nil }
func (idle) PointReasons(record.Workload, workload.Status, *api.NewestPoint, time.Time) []reason.Reason {
	return nil
}

// leadSince returns the Status of a term that began at noon, to which alpha has said what workloads it has.
func leadSince(said ...workload.Status) *Status {
	v := New(nil, fleet.New(context.Background(), nil, nil, nil, noon))
	v.Leases, v.Points = idle{}, idle{}
	v.fleet.Hear(api.Heartbeat{Facts: workerapi.HostFacts{Name: "alpha", Format: protocol.Current}, Workloads: said}, 0, noon.Add(10*time.Second))
	return v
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
		why := l.HostNow(c.host, noon.Add(c.after)).Reasons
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
		got := leadSince(c.said...).WorkloadNow(w, noon.Add(10*time.Second+c.after))
		if got.Status.State != c.state {
			t.Errorf("%s is %s, not %s", c.what, got.Status.State, c.state)
		}
		if diff := cmp.Diff(c.want, codes(got.Reasons)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}

func TestWhatOnlyPeopleNeedToKnowHasReasonsToo(t *testing.T) {
	has := func(got []reason.Reason, want ...string) {
		t.Helper()
		if !slices.Equal(codes(got), want) || slices.ContainsFunc(got, func(r reason.Reason) bool { return r.Command == "" }) {
			t.Errorf("%+v, want %s", got, want)
		}
	}
	l := leadSince(workload.Status{Name: "web", State: workload.Stopped})
	has(l.WorkloadShown(record.Workload{Name: "web", Owner: "alpha"}, nil, noon).Reasons, reason.WorkloadStopped)
	facts := workerapi.HostFacts{Name: "beta", Format: protocol.Current, CertificateUntil: noon.Add(time.Hour)}
	facts.Engine.Unfit = "no criu"
	l.fleet.Hear(api.Heartbeat{Facts: facts}, 0, noon)
	has(l.HostShown(record.Host{Name: "beta"}, noon).Reasons, reason.HostUnfit, reason.CertificateExpires)
	facts.Engine = engine.Features{Version: "4.4.0", Missing: []string{engine.MissingTested}}
	l.fleet.Hear(api.Heartbeat{Facts: facts}, 0, noon)
	has(l.HostShown(record.Host{Name: "beta"}, noon).Reasons, reason.EngineUntested, reason.CertificateExpires)
	slow := workerapi.Progress{Limit: 1e6, Throttle: 20}
	has(slowReasons(record.Migration{Phase: migration.Copying}, slow), reason.BandwidthLimited, reason.WorkloadThrottled)
	has(slowReasons(record.Migration{Phase: migration.Done, Blackout: time.Hour}, slow), reason.BlackoutTooLong)
}

func TestAWorkloadThatWasReleasedAfterTheBackupHasNotGoneDown(t *testing.T) {
	for _, c := range []struct {
		what             string
		rebuilt, unknown bool
		missing          bool
	}{
		{"a rebuild has not found it, and its host answers", true, true, true},
		{"its host is off, or has an older tree", true, false, false},
		{"its host was declared off, and has joined anew", false, true, false},
	} {
		w := record.Workload{Name: "db", Owner: "alpha", Life: record.Lost, FilesUnsure: c.rebuilt}
		if why := whyLost(w, c.unknown); why.Code != reason.WorkloadLost || (why.Text == Missing(w).Text) != c.missing {
			t.Errorf("%s: %+v", c.what, why)
		}
	}
}
