package record

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
)

// minutely takes a point each minute.
func minutely(to ...string) *api.Protection {
	return &api.Protection{Every: time.Minute, Keep: retention.Rule{{For: time.Hour}}, To: to, Copies: 1}
}

func TestAProtectionFollowsItsWorkloadAndGoesWithIt(t *testing.T) {
	b := settled(t).do(Format{To: 2}, WorkloadProtect{Name: "w", Protection: minutely("b")})
	first := b.Workloads["w"].Protection
	if first == nil || first.Since.IsZero() || !first.Same(*minutely("b")) {
		t.Fatalf("it is %+v", first)
	}
	changed := minutely()
	changed.Every = time.Second
	b.do(WorkloadProtect{Name: "w", Protection: changed}, admit("m"),
		step(migration.Admitted, 1, migration.EvBegin, migration.EvFreeze, migration.EvStaged, migration.EvHeld,
			migration.EvCommit))
	if w := b.Workloads["w"]; w.Owner != "b" || !w.Protection.Same(*changed) || w.Protection.Since != first.Since {
		t.Errorf("after a change and a move it is %+v", w)
	}
	b = settled(t).do(Format{To: 2}, WorkloadProtect{Name: "w", Protection: minutely()}, WorkloadProtect{Name: "w"})
	if p := b.Workloads["w"].Protection; p != nil {
		t.Errorf("ended, it is %+v", p)
	}
	b.do(WorkloadProtect{Name: "w", Protection: minutely()}, WorkloadExited{Name: "w", Epoch: 1},
		WorkloadRemove{Name: "w", Epoch: 1}, WorkloadAdd{Spec: spec("w"), Owner: "a"})
	if w := b.Workloads["w"]; w.Protection != nil || w.First != 2 {
		t.Errorf("another workload of the name begins with %+v", w)
	}
}

func TestTheKeyOfPointsStaysAsLongAsItsWorkload(t *testing.T) {
	key := keyring.NewSecret()
	b := settled(t).do(Format{To: 2}, PointsKey{Name: "w", Key: key})
	for what, c := range map[string]struct {
		change PointsKey
		want   errs.Kind
	}{
		"a second one":          {PointsKey{Name: "w", Key: keyring.NewSecret()}, errs.Conflict},
		"one that is none":      {PointsKey{Name: "w", Key: key[1:]}, errs.Invalid},
		"for what there is not": {PointsKey{Name: "v", Key: key}, errs.NotFound},
	} {
		if err := b.try(c.change); errs.KindOf(err) != c.want {
			t.Errorf("%s: %v", what, err)
		}
	}
	b.do(WorkloadProtect{Name: "w", Protection: minutely()}, WorkloadProtect{Name: "w"},
		WorkloadExited{Name: "w", Epoch: 1, Lost: true}, WorkloadAdd{Spec: spec("w"), Owner: "b"})
	if !bytes.Equal(b.Workloads["w"].PointsKey, key) {
		t.Error("unprotected, lost and started anew, it has another key")
	}
	var snapshot bytes.Buffer
	if err := b.Save(&snapshot); err != nil {
		t.Fatal(err)
	}
	if again, err := Load(&snapshot); err != nil || !bytes.Equal(again.Workloads["w"].PointsKey, key) {
		t.Errorf("a snapshot has another key: %v", err)
	}
	b.do(WorkloadExited{Name: "w", Epoch: 2}, WorkloadRemove{Name: "w", Epoch: 2}, WorkloadAdd{Spec: spec("w"), Owner: "a"})
	if b.Workloads["w"].PointsKey != nil {
		t.Error("another workload of the name has its key")
	}
}

func TestAProtectionThatMakesNoSenseIsRefused(t *testing.T) {
	b := settled(t).do(Format{To: 2})
	for what, c := range map[string]struct {
		change func(*api.Protection)
		want   errs.Kind
	}{
		"too often":  {func(p *api.Protection) { p.Every = time.Millisecond }, errs.Invalid},
		"too seldom": {func(p *api.Protection) { p.Every = 25 * time.Hour }, errs.Invalid},
		"a rule for no time": {func(p *api.Protection) { p.Keep = retention.Rule{{Count: 3}} },
			errs.Invalid},
		"a rule for less than no points": {
			func(p *api.Protection) { p.Keep = retention.Rule{{Count: -3, For: time.Hour}} }, errs.Invalid},
		"no copies":                {func(p *api.Protection) { p.Copies = 0 }, errs.Invalid},
		"four copies":              {func(p *api.Protection) { p.Copies = 4 }, errs.Invalid},
		"two copies on one host":   {func(p *api.Protection) { p.Copies = 2 }, errs.Invalid},
		"one host twice":           {func(p *api.Protection) { p.To = []string{"b", "b"} }, errs.Invalid},
		"a host that there is not": {func(p *api.Protection) { p.To = []string{"x"} }, errs.NotFound},
	} {
		p := minutely("b")
		c.change(p)
		if err := b.try(WorkloadProtect{Name: "w", Protection: p}); err == nil || errs.KindOf(err) != c.want {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := b.try(WorkloadProtect{Name: "v", Protection: minutely()}); err == nil ||
		errs.KindOf(err) != errs.NotFound {
		t.Errorf("a workload that there is not: %v", err)
	}
}

func TestAWorkloadIsRecoveredOnlyOnceItsTreeHasEndedOrSomebodyVouchesForIt(t *testing.T) {
	on := func(host string) WorkloadRecover {
		return WorkloadRecover{Name: "w", Epoch: 1, To: host, Point: epochZero, PointEpoch: 1}
	}
	vouched := on("b")
	vouched.Off, vouched.Reason = "a", "its board burnt"
	wrong, mute, itself := vouched, vouched, vouched
	wrong.Off, mute.Reason, itself.To = "c", "", "a"
	b := settled(t).do(Format{To: 2})
	for what, c := range map[string]struct {
		change WorkloadRecover
		want   errs.Kind
	}{
		"it lives":                {on("b"), errs.Conflict},
		"another host is off":     {wrong, errs.Invalid},
		"nobody says why":         {mute, errs.Invalid},
		"on the host that is off": {itself, errs.Invalid},
		"at another epoch":        {WorkloadRecover{Name: "w", Epoch: 2, To: "b"}, errs.Conflict},
		"on a host that there isn't": {WorkloadRecover{Name: "w", Epoch: 1, To: "x", Off: "a", Reason: "r"},
			errs.NotFound},
	} {
		if err := b.try(c.change); err == nil || errs.KindOf(err) != c.want {
			t.Errorf("%s: %v", what, err)
		}
	}
	b.do(vouched)
	w := b.Workloads["w"]
	want := &api.Recovery{From: "a", To: "b", Point: epochZero, PointEpoch: 1, Epoch: 2, Time: w.Since, By: "test",
		Off: true, Reason: "its board burnt"}
	if d := cmp.Diff(want, w.Recovery); d != "" || w.Owner != "b" || w.Epoch != 2 || w.Life != Starting {
		t.Errorf("it is %+v: %s", w, d)
	}
	if err := b.try(WorkloadRecover{Name: "w", Epoch: 2, To: "c"}); errs.KindOf(err) != errs.Conflict {
		t.Errorf("a second one, while it is not known what came of the first: %v", err)
	}
	b.do(WorkloadReturn{Name: "w", Epoch: 2})
	if w := b.Workloads["w"]; w.Owner != "a" || w.Epoch != 3 || w.Life != Lost || !w.Vouched() {
		t.Errorf("what could not be restored is %+v", w)
	}
	b = settled(t).do(Format{To: 2}, WorkloadExited{Name: "w", Epoch: 1, Lost: true}, on("b"),
		WorkloadStarted{Name: "w", Epoch: 2})
	if w := b.Workloads["w"]; w.Recovery.Off || w.Vouched() || w.Owner != "b" || w.Life != Started {
		t.Errorf("lost by its host's own word and recovered, it is %+v", w)
	}
}

func TestAWorkloadThatIsBeingMigratedIsNotRecovered(t *testing.T) {
	b := settled(t).do(Format{To: 2}, admit("m"))
	err := b.try(WorkloadRecover{Name: "w", Epoch: 1, To: "b", Off: "a", Reason: "r"})
	if errs.KindOf(err) != errs.Conflict {
		t.Error(err)
	}
}

func TestARecoveryThatFailsLeavesTheOneBefore(t *testing.T) {
	b := settled(t).do(Format{To: 2}, WorkloadExited{Name: "w", Epoch: 1, Lost: true},
		WorkloadRecover{Name: "w", Epoch: 1, To: "b", PointEpoch: 1}, WorkloadStarted{Name: "w", Epoch: 2})
	stands := b.Workloads["w"].Recovery
	if stands.Failed || stands.Stands() != stands {
		t.Fatalf("the first is %+v", stands)
	}
	b.do(WorkloadExited{Name: "w", Epoch: 2, Lost: true})
	for range 2 {
		epoch := b.Workloads["w"].Epoch
		b.do(WorkloadRecover{Name: "w", Epoch: epoch, To: "a", PointEpoch: 2}, WorkloadReturn{Name: "w", Epoch: epoch + 1})
		if r := b.Workloads["w"].Recovery; !r.Failed || r.Epoch != epoch+1 || cmp.Diff(stands, r.Stands()) != "" {
			t.Errorf("after one that failed it is %+v", r)
		}
	}
	raised := b.Workloads["w"].Recovery
	b.do(WorkloadRaise{Name: "w", Epoch: 6, Owner: "a"}, WorkloadReturn{Name: "w", Epoch: 7})
	if d := cmp.Diff(raised, b.Workloads["w"].Recovery); d != "" {
		t.Errorf("a restore from a checkpoint that failed has changed it: %s", d)
	}
}
