package record

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var innerNetwork = routes.Network{Name: "inner", Range: netip.MustParsePrefix("10.67.0.0/16"), MTU: 1400}

// published returns a spec in innerNetwork.
func published(name, address string, revision uint64, ports ...uint16) workload.Spec {
	s := spec(name)
	s.Network, s.Address, s.Revision = innerNetwork.Name, address+"/32", revision
	for _, p := range ports {
		s.Publish = append(s.Publish, workload.Port{Host: p, Inside: p})
	}
	return s
}

func withBlue(t *testing.T, format int) *book {
	return newBook(t).join("a", "b").do(Format{To: format}, NetworkAdd{innerNetwork},
		WorkloadAdd{Spec: published("blue", "10.67.0.1", 0, 6400), Owner: "a"}, WorkloadStarted{Name: "blue", Epoch: 1})
}

func treeOf(s workload.Spec, state workload.State, epoch migration.Epoch) workerapi.Survey {
	return workerapi.Survey{Workloads: []workload.Status{{Name: s.Name, Spec: s, State: state, Epoch: epoch}}}
}

// restoreWith rebuilds an old record from what hosts a and b have, and returns the notes.
func (b *book) restoreWith(t *testing.T, onA, onB workerapi.Survey) string {
	t.Helper()
	how := Rebuilt{Generation: b.Generation() + 1, Time: epochZero, Off: []string{"x"}}
	notes, err := b.Rebuild("c1", how, Findings{Surveys: map[string]workerapi.Survey{"a": onA, "b": onB}, Stale: true})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(notes, "\n")
}

func TestARecoveryTakesNoPortFromAnotherWorkload(t *testing.T) {
	for what, c := range map[string]struct {
		format          int
		recorded, point uint64
		want            []string
	}{
		"the point is older":          {9, 1, 0, []string{"6401"}},
		"the point is newer":          {9, 1, 2, []string{"6402"}},
		"no revision tells":           {9, 0, 0, []string{"6402"}},
		"an entry of an older format": {9 - 1, 0, 0, []string{"6400", "6402"}},
	} {
		for _, crashes := range []bool{false, true} {
			point := published("blue", "10.67.0.1", c.point, 6400, 6402)
			var outcome Change = WorkloadStarted{Name: "blue", Epoch: 2, Spec: &point}
			if crashes {
				outcome = WorkloadExited{Name: "blue", Epoch: 2, Spec: &point}
			}
			b := withBlue(t, c.format).do(WorkloadUpdate{Epoch: 1, Spec: published("blue", "10.67.0.1", c.recorded, 6401)},
				WorkloadAdd{Spec: published("green", "10.67.0.2", 0, 6400), Owner: "b"},
				WorkloadExited{Name: "blue", Epoch: 1}, WorkloadRecover{Name: "blue", Epoch: 1, To: "b"}, outcome)
			if got := b.Workloads["blue"].Spec.Published(); !slices.Equal(got, c.want) {
				t.Errorf("%s: it publishes %v, not %v", what, got, c.want)
			}
			if err := b.Unroutable(); (err != nil) != (c.format < 9) {
				t.Errorf("%s: health hears %v", what, err)
			}
		}
	}
}

func TestARebuildTakesTheLaterRevisionOfASpec(t *testing.T) {
	updated := published("blue", "10.67.0.1", 0, 6401) // an older worker has no revision
	updated.Env = []string{"PASSWORD=new"}
	b := withBlue(t, 9)
	if notes := b.restoreWith(t, treeOf(updated, workload.Running, 1), workerapi.Survey{}); !b.Workloads["blue"].Spec.Equal(updated) || !strings.Contains(notes, "updated") {
		t.Errorf("got %+v, and the notes %q", b.Workloads["blue"].Spec, notes)
	}
	b.do(WorkloadUpdate{Epoch: 1, Spec: published("blue", "10.67.0.1", 2, 6402)})
	b.restoreWith(t, treeOf(updated, workload.Running, 1), workerapi.Survey{})
	if got := b.Workloads["blue"].Spec; got.Published()[0] != "6402" || len(got.Env) != 1 {
		t.Errorf("a recovered tree that lacks the record's settings: %+v", got)
	}
}

func TestARebuildAddsAWorkloadWhoseTreeHasEnded(t *testing.T) {
	late := spec("late")
	late.Volumes = []workload.Volume{{Host: "/srv/late", Inside: "/data"}}
	retired := func() *book {
		return withBlue(t, 9).do(WorkloadRemove{Name: "blue", Epoch: 1})
	}
	for state, life := range map[workload.State]Life{workload.Lost: Lost, workload.Exited: Exited, workload.Running: Started} {
		b := retired()
		b.restoreWith(t, treeOf(late, state, 4), workerapi.Survey{})
		if w := b.Workloads["late"]; w.Owner != "a" || w.Life != life || w.Epoch != 4 || w.First != 2 || w.FilesUnsure {
			t.Errorf("%s: got %+v", state, w)
		}
	}

	b := retired()
	points := workerapi.Survey{Points: []workerapi.KeptPoints{{Workload: "late", Epoch: 5}}, Sources: map[string]string{"late": "x"}}
	b.restoreWith(t, treeOf(late, workload.Lost, 4), points)
	if w := b.Workloads["late"]; w.Life != Lost || !w.FilesUnsure || w.Epoch <= 5 {
		t.Errorf("it has gone on elsewhere: %+v", w)
	}

	b = retired()
	b.restoreWith(t, treeOf(late, workload.Lost, 1), workerapi.Survey{})
	if left, found := b.FilesFor(late); len(b.Workloads) != 0 || !found || left.Host != "a" {
		t.Errorf("it may have been removed: %+v, and its files are %+v", b.Workloads, left)
	}

	b = retired()
	for range 2 {
		if b.restoreWith(t, workerapi.Survey{}, points); !b.IsUnclaimed("late") {
			t.Error("its points count as those of a removed workload")
		}
	}
	b.do(WorkloadAdd{Spec: late, Owner: "a"})
	if b.do(WorkloadRemove{Name: "late", Epoch: b.Workloads["late"].Epoch}).IsUnclaimed("late") {
		t.Error("its name stays taken after its removal")
	}
}

func TestARebuildLeavesAnAddressAndAPortToTheWorkloadThatHasThemNow(t *testing.T) {
	b := withBlue(t, 9)
	green := published("green", "10.67.0.1", 0, 6400)
	notes := b.restoreWith(t, workerapi.Survey{}, treeOf(green, workload.Running, 2))
	all := b.RoutesSince(routes.Version{}).Routes
	if len(all) != 1 || all["green"].Owner != "b" || len(b.Workloads["blue"].Spec.Publish) != 0 || b.MayRoute(green) != nil {
		t.Errorf("the routes are %+v, and blue has %+v", all, b.Workloads["blue"].Spec)
	}
	if !strings.Contains(notes, "blue gives up its address") || !strings.Contains(notes, "blue gives up port 6400") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestARebuildTakesTheLaterRevisionOfTheNetworks(t *testing.T) {
	own := routes.Member{Number: 7, Tunnel: netip.MustParseAddrPort("192.0.2.1:7946")}
	knowing := func(v routes.Version, all ...routes.Network) workerapi.Survey {
		return workerapi.Survey{Routes: routes.View{Version: v, Networks: all, Members: map[string]routes.Member{"b": own}}}
	}
	kv, theirs := treeOf(published("kv", "10.67.0.1", 0), workload.Running, 1), routes.Version{Line: 5, Count: 9}
	b := newBook(t).join("a", "b").do(Format{To: 9})
	b.restoreWith(t, kv, knowing(theirs, innerNetwork))
	if u := b.RoutesSince(theirs); u == nil || !u.Follows(theirs) || len(u.Networks) != 1 || u.Routes["kv"].Owner != "a" || u.Members["b"] != own {
		t.Errorf("the hosts are told %+v", u)
	}

	b = newBook(t).join("a", "b").do(Format{To: 9})
	if notes := b.restoreWith(t, kv, workerapi.Survey{}); b.Unroutable() == nil || !strings.Contains(notes, "drover network add") {
		t.Errorf("older hosts name no network, and the notes are %q", notes)
	}

	for ahead, want := range map[uint64]int{0: 1, 1: 0} {
		b = newBook(t).join("a", "b").do(Format{To: 9}, NetworkAdd{innerNetwork})
		v := b.RoutesVersion()
		v.Count += ahead
		if b.restoreWith(t, workerapi.Survey{}, knowing(v)); len(b.Routing.Networks) != want {
			t.Errorf("hosts without the network that are %d ahead leave %+v", ahead, b.Routing.Networks)
		}
	}
}

func TestARebuildKeepsTheBranchOfTheNewestPoints(t *testing.T) {
	b, branch := withBlue(t, 9), epochZero.Add(-time.Hour)
	b.restoreWith(t, treeOf(b.Workloads["blue"].Spec, workload.Running, 1),
		workerapi.Survey{Points: []workerapi.KeptPoints{{Workload: "blue", Epoch: 1, Branch: branch}}})
	if got := b.Workloads["blue"].Branch; !got.Equal(branch) {
		t.Errorf("its branch is %s", got)
	}
}

func TestAColdMoveBeginsAnotherLine(t *testing.T) {
	for format, want := range map[int]migration.Epoch{9 - 1: 1, 9: 2} {
		cold := admit("m")
		cold.Options.Mode = migration.Cold
		b := settled(t).do(Format{To: format}, cold,
			step(migration.Admitted, 1, migration.EvBegin, migration.EvFreeze, migration.EvStaged, migration.EvHeld, migration.EvCommit))
		if got := b.Workloads["w"].Line; got != want {
			t.Errorf("format %d: its line began at %s, not %s", format, got, want)
		}
	}
}
