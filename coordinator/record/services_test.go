package record

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

var (
	unitSpec = workload.Spec{Name: "w", Kind: workload.Adopt, Find: workload.Find{Unit: "w"}}
	dataSpec = workload.Spec{Name: "w", Kind: workload.Run, Command: []string{"x"}, Volumes: []workload.Volume{
		{Host: "/srv/db", Inside: "/data"}, {Host: "/srv/nfs", Inside: "/nfs", Shared: true},
	}}
)

// serving is a record of that format in which the workload of s runs on a.
func serving(t *testing.T, format int, s workload.Spec) *book {
	t.Helper()
	return newBook(t).join("a", "b", "c").do(Format{To: format}, WorkloadAdd{Spec: s, Owner: "a"}, WorkloadStarted{Name: "w", Epoch: 1})
}

// crash returns the nth end of a tree on a host that starts the next one.
func crash(n int) workload.End {
	return workload.End{Cause: workload.Crashed, At: epochZero.Add(time.Duration(n) * time.Minute), Restarting: true, Armed: true}
}

func exit(end workload.End) WorkloadExited { return WorkloadExited{Name: "w", Epoch: 1, End: &end} }
func next(end workload.End) WorkloadRestarted {
	return WorkloadRestarted{Name: "w", Epoch: 1, Last: end}
}

func recoverOn(to string, epoch migration.Epoch, off string) WorkloadRecover {
	r := WorkloadRecover{Name: "w", Epoch: epoch, To: to, Off: off}
	if off != "" {
		r.Reason = "it is dark"
	}
	return r
}

func TestWhatAnEndLeavesOpen(t *testing.T) {
	armed, coming := &workload.End{Armed: true}, &workload.End{Restarting: true}
	for _, c := range []struct {
		what               string
		w                  Workload
		mayRestart, active bool
	}{
		{"it runs", Workload{Life: Started, Spec: unitSpec}, false, true},
		{"it is being started after an armed end", Workload{Life: Starting, End: armed}, false, true},
		{"its host is armed", Workload{Life: Exited, End: armed}, true, false},
		{"its host is armed, and has gone down", Workload{Life: Lost, End: armed}, true, false},
		{"a tree is on its way", Workload{Life: Exited, End: coming}, false, true},
		{"a tree is to follow the boot", Workload{Life: Lost, End: coming}, false, false},
		{"its unit is disarmed", Workload{Life: Exited, Spec: unitSpec, End: &workload.End{}}, false, false},
		{"an older worker says nothing of a unit", Workload{Life: Exited, Spec: unitSpec}, true, false},
		{"an older worker says nothing of a command", Workload{Life: Exited, Spec: dataSpec}, false, false},
	} {
		if c.w.MayRestart() != c.mayRestart || c.w.Active() != c.active {
			t.Errorf("%s: may restart %t, active %t", c.what, c.w.MayRestart(), c.w.Active())
		}
	}
}

func TestARestartKeepsTheEpochAndIsCountedOnce(t *testing.T) {
	signed := crash(1)
	signed.By = "ann"
	for _, c := range []struct {
		what     string
		changes  []Change
		restarts int
		last     workload.End
	}{
		{"after its end", []Change{exit(crash(1)), next(crash(1))}, 1, crash(1)},
		{"whose end was not reported", []Change{next(crash(1))}, 1, crash(1)},
		{"that is reported twice", []Change{exit(crash(1)), next(crash(1)), next(crash(1))}, 1, crash(1)},
		{"after two ends", []Change{exit(crash(1)), next(crash(2))}, 2, crash(2)},
		{"that somebody has asked for", []Change{exit(signed), exit(crash(1)), next(crash(1))}, 1, signed},
	} {
		w := serving(t, 4, unitSpec).do(c.changes...).Workloads["w"]
		if w.Life != Started || w.Epoch != 1 || w.End != nil || w.Restarts != c.restarts || !cmp.Equal(w.Last, &c.last) {
			t.Errorf("a restart %s: %s at %s, %d restarts, end %v, last %v", c.what, w.Life, w.Epoch, w.Restarts, w.End, w.Last)
		}
	}
}

func TestRestartsAndUpdatesNeedTheEpochAndNoMigration(t *testing.T) {
	changed := dataSpec
	changed.Restart = workload.Always
	for _, change := range []Change{next(crash(1)), WorkloadUpdate{Epoch: 1, Spec: changed}} {
		for what, before := range map[string][]Change{
			"during a migration": {admit("m")},
			"after a recovery":   {recoverOn("b", 1, "a")},
		} {
			if err := serving(t, 4, dataSpec).do(before...).try(change); errs.KindOf(err) != errs.Conflict {
				t.Errorf("%T %s: %v", change, what, err)
			}
		}
	}
	w := serving(t, 4, dataSpec).do(WorkloadUpdate{Epoch: 1, Spec: changed}).Workloads["w"]
	if !w.Spec.Equal(changed) || w.Epoch != 1 || w.Life != Started {
		t.Errorf("after an update: %+v", w)
	}
}

func TestOnlyAUnitKeepsItsLeaseBetweenTwoTrees(t *testing.T) {
	stopped := workload.End{Cause: workload.StoppedBy, At: epochZero, Armed: true}
	for _, c := range []struct {
		what string
		spec workload.Spec
		end  workload.End
		kept bool
	}{
		{"a unit that is restarted", unitSpec, crash(1), true},
		{"a unit that was stopped", unitSpec, stopped, false},
		{"a command that waits for its release", dataSpec, crash(1), false},
	} {
		b := serving(t, 4, c.spec).do(WorkloadProtect{Name: "w", Protection: &api.Protection{Every: time.Second, Copies: 1, Lease: time.Minute}})
		first := b.Workloads["w"].Lease.ID
		between := b.do(exit(c.end)).Workloads["w"].Lease
		after := b.do(next(c.end)).Workloads["w"].Lease
		if (between != nil) != c.kept || after == nil || (after.ID == first) != c.kept {
			t.Errorf("%s: lease %d, then %+v, then %+v", c.what, first, between, after)
		}
	}
}

func TestAWordAboutAnArmedOwnerIsNeededAgainAfterAFailure(t *testing.T) {
	w := serving(t, 4, unitSpec).do(exit(crash(1)), recoverOn("b", 1, "a"), WorkloadReturn{Name: "w", Epoch: 2}).Workloads["w"]
	if w.Owner != "a" || !w.Vouched() || w.Active() {
		t.Errorf("%s on %s, vouched %t, active %t", w.Life, w.Owner, w.Vouched(), w.Active())
	}
}

func TestFilesAreUnsureOnAHostThatNeverSaidThatItHadTakenOver(t *testing.T) {
	doubted := []Change{recoverOn("b", 1, "a"), recoverOn("c", 2, "b"), WorkloadReturn{Name: "w", Epoch: 3}}
	then := func(more ...Change) []Change { return append(doubted[:3:3], more...) }
	again := WorkloadRaise{Name: "w", Epoch: 4, Owner: "b"}
	for _, c := range []struct {
		what    string
		changes []Change
		want    bool
	}{
		{"the host where it ran is declared off", []Change{recoverOn("b", 1, "a"), WorkloadReturn{Name: "w", Epoch: 2}}, false},
		{"that host is declared off during a start", []Change{exit(crash(1)), WorkloadRaise{Name: "w", Epoch: 1, Owner: "a"}, recoverOn("b", 2, "a")}, false},
		{"the new host is declared off", doubted, true},
		{"the new host is removed", []Change{recoverOn("b", 1, "a"), HostRemove{Name: "b", Off: true}}, true},
		{"it reports an end", then(WorkloadExited{Name: "w", Epoch: 4}), true},
		{"a restore there fails", then(again, WorkloadReturn{Name: "w", Epoch: 5}), true},
		{"a restore there succeeds", then(again, WorkloadStarted{Name: "w", Epoch: 5}), false},
		{"it succeeds, and the tree ends at once", then(again, WorkloadExited{Name: "w", Epoch: 5}), false},
	} {
		if got := serving(t, 4, dataSpec).do(c.changes...).Workloads["w"].FilesUnsure; got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}

func TestALostWorkloadKeepsItsRestrictionsUntilItsReplacementHasStarted(t *testing.T) {
	for outcome, want := range map[Change]bool{WorkloadReturn{Name: "w", Epoch: 6}: true, WorkloadStarted{Name: "w", Epoch: 6}: false} {
		lost := Workload{Name: "w", Spec: unitSpec, Owner: "a", First: 1, Epoch: 5, Life: Lost, FilesUnsure: true, ByHand: true}
		b := newBook(t).join("a", "b").do(Format{To: 9}, WorkloadTakeOver{Workload: lost},
			WorkloadAdd{Spec: unitSpec, Owner: "b"}, outcome)
		if w := b.Workloads["w"]; w.FilesUnsure != want || w.ByHand != want {
			t.Errorf("after %T: its files are unsure: %t, only a person recovers it: %t", outcome, w.FilesUnsure, w.ByHand)
		}
	}
}

func TestWhereTheFilesOfAnOldNameAre(t *testing.T) {
	lost, removed := WorkloadExited{Name: "w", Epoch: 1, Lost: true}, WorkloadRemove{Name: "w", Epoch: 1}
	add := WorkloadAdd{Spec: dataSpec, Owner: "b"}
	other, shared := dataSpec, dataSpec
	other.Volumes, shared.Volumes = []workload.Volume{{Host: "/srv/other", Inside: "/data"}}, dataSpec.Volumes[1:]
	for _, c := range []struct {
		what    string
		changes []Change
		spec    workload.Spec
		host    string
	}{
		{"it is lost", []Change{lost}, dataSpec, "a"},
		{"it was removed", []Change{removed}, dataSpec, "a"},
		{"it was removed again, elsewhere", []Change{removed, add, WorkloadStarted{Name: "w", Epoch: 2}, WorkloadRemove{Name: "w", Epoch: 2}}, dataSpec, "b"},
		{"a start elsewhere has failed", []Change{removed, add, WorkloadRemove{Name: "w", Epoch: 2}}, dataSpec, "a"},
		{"the new one has other volumes", []Change{removed}, other, ""},
		{"every host has its volumes", []Change{removed}, shared, ""},
	} {
		left, found := serving(t, 4, dataSpec).do(c.changes...).FilesFor(c.spec)
		if found != (c.host != "") || found && (left.Host != c.host || !cmp.Equal(left.Volumes, dataSpec.Volumes[:1])) {
			t.Errorf("%s: %+v, %t", c.what, left, found)
		}
	}
}

// The log of 0.2.0, whose exits have no details, must give the record that it gave then.
func TestARecordOfFormat3KnowsNothingOfServices(t *testing.T) {
	s := unitSpec
	s.Volumes = []workload.Volume{{Host: "/srv/db", Inside: "/srv/db"}}
	b := serving(t, 3, s).do(WorkloadProtect{Name: "w", Protection: &api.Protection{Every: time.Second, Copies: 1, Lease: time.Minute}})
	for _, c := range []struct {
		change Change
		life   Life
		lease  bool
	}{
		{WorkloadExited{Name: "w", Epoch: 1}, Exited, false},
		{WorkloadStarted{Name: "w", Epoch: 1}, Started, true},
		{WorkloadExited{Name: "w", Epoch: 1}, Exited, false},
		{recoverOn("b", 1, "a"), Starting, false},
		{WorkloadReturn{Name: "w", Epoch: 2}, Exited, false}, // a word does not make an exit a loss
		{HostRemove{Name: "a", Off: true}, Exited, false},
		{recoverOn("b", 3, ""), Starting, false},
		{recoverOn("c", 4, "b"), Starting, false},
		{WorkloadReturn{Name: "w", Epoch: 5}, Lost, false},
		{WorkloadRemove{Name: "w", Epoch: 6}, "", false},
	} {
		if w := b.do(c.change).Workloads["w"]; w.Life != c.life || (w.Lease != nil) != c.lease {
			t.Errorf("after %+v: %s, lease %+v", c.change, w.Life, w.Lease)
		}
		for _, field := range []string{"end", "last", "restarts", "files_unsure", "left"} {
			if strings.Contains(b.json(), `"`+field+`":`) {
				t.Errorf("after %+v the record has %q", c.change, field)
			}
		}
	}
}
