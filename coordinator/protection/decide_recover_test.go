package protection

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// at is a point of web that a host keeps, of so many minutes after noon by the clock of the host that it ran on.
func at(host string, epoch migration.Epoch, minutes int) api.Point {
	return api.Point{Host: host, Point: workerapi.Point{
		Workload: "web", Epoch: epoch, Time: noon.Add(time.Duration(minutes) * time.Minute)}}
}

func TestWhichPointIsGoneBackTo(t *testing.T) {
	recovered := func(epoch, pointEpoch migration.Epoch, minutes int) *api.Recovery {
		return &api.Recovery{Epoch: epoch, PointEpoch: pointEpoch, Point: noon.Add(time.Duration(minutes) * time.Minute), Asked: true}
	}
	late := recovered(5, 3, 1)
	late.Asked = false
	setBack, undone := []api.Point{at("b", 3, 5), at("b", 3, 1)}, recovered(5, 3, 5) // the second is the newer one
	setBack[0].Number, setBack[1].Number, undone.PointNumber = 7, 8, 7
	for _, c := range []struct {
		what   string
		last   *api.Recovery
		o      api.RecoverOptions
		points []api.Point
		want   int
	}{
		{"the newest", nil, api.RecoverOptions{}, []api.Point{at("b", 3, 1), at("b", 3, 2)}, 1},
		{"the newest of the last owner, though the clock of the one before was ahead", nil, api.RecoverOptions{},
			[]api.Point{at("b", 3, 9), at("c", 4, 2)}, 1},
		{"on the host with most room", nil, api.RecoverOptions{}, []api.Point{at("b", 3, 1), at("c", 3, 1)}, 1},
		{"on the host that is asked for", nil, api.RecoverOptions{To: "b"}, []api.Point{at("b", 3, 1), at("c", 3, 2)}, 0},
		{"the newest of a time", nil, api.RecoverOptions{Point: noon.Add(2 * time.Minute)},
			[]api.Point{at("b", 3, 1), at("b", 3, 2), at("b", 3, 3)}, 1},
		{"the one that is named, though the clock was set back after it", nil, api.RecoverOptions{Point: setBack[0].Time}, setBack, 0},
		{"none that a recovery has undone, though the clock was set back", undone, api.RecoverOptions{}, setBack, 0},
		{"none that a recovery has undone", recovered(5, 3, 1), api.RecoverOptions{},
			[]api.Point{at("b", 3, 1), at("b", 3, 2), at("c", 4, 0)}, 0},
		{"one that came when a recovery had gone back to the newest", late, api.RecoverOptions{},
			[]api.Point{at("b", 3, 0), at("b", 3, 2)}, 1},
		{"one that a recovery has undone, if there is no other", recovered(5, 3, 1), api.RecoverOptions{},
			[]api.Point{at("b", 3, 2), at("b", 3, 3)}, 1},
	} {
		w := record.Workload{Name: "web", Epoch: 6, Recovery: c.last}
		got, err := ChoosePoint(w, c.points, c.o, func(host string) int64 { return int64(host[0]) })
		if want := c.points[c.want]; err != nil || got.Host != want.Host || got.Compare(want.Point) != 0 {
			t.Errorf("%s: %+v, %v", c.what, got, err)
		}
	}
}

func TestWhatIsKnownOfATreeThatIsToBeRecovered(t *testing.T) {
	word := &api.Recovery{From: "a", Off: true, Failed: true}
	armed, unit := &workload.End{Armed: true}, workload.Spec{Kind: workload.Adopt, Find: workload.Find{Unit: "web"}}
	for _, c := range []struct {
		what   string
		w      record.Workload
		silent bool
		off    string
		want   Proof
		kind   errs.Kind
	}{
		{"it runs", record.Workload{Life: record.Started}, false, "a", Lives, 0},
		{"its host has said that it ended", record.Workload{Life: record.Lost}, true, "", Ended, 0},
		{"its host is silent", record.Workload{Life: record.Started}, true, "", Lives, errs.Refused},
		{"its host is said to be off", record.Workload{Life: record.Started}, true, "a", Vouched, 0},
		{"another host is said to be off", record.Workload{Life: record.Started}, true, "b", Lives, errs.Invalid},
		{"it is being moved", record.Workload{Life: record.Started, Migration: "m"}, true, "a", Lives, errs.Conflict},
		{"its host was said to be off once", record.Workload{Life: record.Lost, Recovery: word}, true, "", Lives, errs.Refused},
		{"its host was said to be off once, and is heard of", record.Workload{Life: record.Lost, Recovery: word}, false, "", Ended, 0},
		{"its silent host may undo the end", record.Workload{Life: record.Exited, End: armed}, true, "", Lives, errs.Refused},
		{"its silent host may start it at boot", record.Workload{Life: record.Lost, End: armed}, true, "", Lives, errs.Refused},
		{"such a host is said to be off", record.Workload{Life: record.Exited, End: armed}, true, "a", Vouched, 0},
		{"such a host can be asked to cede", record.Workload{Life: record.Exited, End: armed}, false, "", Ended, 0},
		{"its silent host was disarmed", record.Workload{Life: record.Exited, Spec: unit, End: &workload.End{}}, true, "", Ended, 0},
		{"an older worker has reported a unit's exit", record.Workload{Life: record.Exited, Spec: unit}, true, "", Lives, errs.Refused},
		{"an older worker has reported a command's exit", record.Workload{Life: record.Exited}, true, "", Ended, 0},
	} {
		c.w.Name, c.w.Owner = "web", "a"
		got, err := ProofOf(c.w, c.silent, c.off)
		if got != c.want || err != nil && errs.KindOf(err) != c.kind || err == nil && c.kind != 0 {
			t.Errorf("%s: %v, %v", c.what, got, err)
		}
	}
}
