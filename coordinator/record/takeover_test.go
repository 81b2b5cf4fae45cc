package record

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

func surveyOfTree(epoch migration.Epoch) workerapi.Survey {
	return workerapi.Survey{Workloads: []workload.Status{{Name: "db", Spec: workload.Spec{Name: "db"}, Epoch: epoch, State: workload.Running}}}
}

// surveyOfCopy has an exited tree of the epoch own, whose status has the epoch raised.
func surveyOfCopy(own, raised migration.Epoch) workerapi.Survey {
	s := surveyOfTree(raised)
	if s.Workloads[0].State = workload.Exited; own < raised {
		s.TreeEpochs = map[string]migration.Epoch{"db": own}
	}
	return s
}

func surveyOfPoints(epoch migration.Epoch, source string) workerapi.Survey {
	return workerapi.Survey{Points: []workerapi.KeptPoints{{Workload: "db", Epoch: epoch}}, Sources: map[string]string{"db": source}}
}

func TestATakeoverGivesAWorkloadOnlyToItsNewestTree(t *testing.T) {
	for what, c := range map[string]struct {
		a, b    workerapi.Survey
		off     []string
		owner   string
		life    Life
		refused errs.Kind
	}{
		"the later tree":              {a: surveyOfTree(1), b: surveyOfTree(2), owner: "b", life: Started},
		"a tree with its points":      {a: surveyOfTree(2), b: surveyOfPoints(2, "a"), owner: "a", life: Started},
		"two trees of one epoch":      {a: surveyOfTree(2), b: surveyOfTree(2), refused: errs.Conflict},
		"later points of a stranger":  {a: surveyOfTree(1), b: surveyOfPoints(2, "x"), refused: errs.Refused},
		"the same, with the host off": {a: surveyOfTree(1), b: surveyOfPoints(2, "x"), off: []string{"x"}, owner: "x", life: Lost},
		"nothing":                     {refused: errs.NotFound},
	} {
		s := New()
		s.Format = protocol.Current
		got, err := s.Reconstruct("db", map[string]workerapi.Survey{"a": c.a, "b": c.b}, c.off, "ada", time.Now())
		w := got.Workload
		if w.Owner != c.owner || w.Life != c.life || w.ByHand != (c.life == Lost) || w.Branch.IsZero() != (err != nil) || c.owner == "" && errs.KindOf(err) != c.refused {
			t.Errorf("%s: %q on %q, by hand %t: %v", what, w.Life, w.Owner, w.ByHand, err)
		}
	}
}

func TestACopyIsNoNewerForARaisedEpoch(t *testing.T) {
	const lost = skippedEpochs
	for what, c := range map[string]struct {
		was  Workload // the zero value is for a takeover
		a, b workerapi.Survey
		want Workload
	}{
		"a failed recovery":       {a: surveyOfCopy(1, 4), b: surveyOfCopy(2, 2), want: Workload{Owner: "b", Life: Exited, Epoch: 4}},
		"the copy of a move":      {a: surveyOfCopy(1, 2), b: surveyOfCopy(2, 2), want: Workload{Owner: "b", Life: Exited, Epoch: 2}},
		"beside a moved tree":     {a: surveyOfCopy(1, 2), b: surveyOfTree(2), want: Workload{Owner: "b", Life: Started, Epoch: 2}},
		"an owner taken for dead": {a: surveyOfCopy(1, 4), b: surveyOfTree(2), want: Workload{Owner: "b", Life: Lost, Epoch: 4 + lost}},
		"a failed start":          {a: surveyOfCopy(1, 1), b: surveyOfCopy(2, 4), want: Workload{Owner: "b", Life: Exited, Epoch: 4}},
		"an old record": {
			Workload{Owner: "a", Life: Started, Epoch: 1}, surveyOfCopy(1, 4), surveyOfCopy(2, 2), Workload{Owner: "b", Life: Exited, Epoch: 4},
		},
		"a record of the failed start": {
			Workload{Owner: "b", Life: Exited, Epoch: 4}, surveyOfCopy(1, 1), surveyOfCopy(2, 4), Workload{Owner: "b", Life: Exited, Epoch: 4},
		},
		"an owner that is off": {
			Workload{Owner: "x", Life: Lost, Epoch: 4}, surveyOfCopy(1, 4), workerapi.Survey{}, Workload{Owner: "x", Life: Lost, Epoch: 4 + lost},
		},
	} {
		s, surveys := New(), map[string]workerapi.Survey{"a": c.a, "b": c.b}
		s.Format, s.Hosts = protocol.Current, map[string]Host{"a": {Name: "a"}, "b": {Name: "b"}}
		taken, err := s.Reconstruct("db", surveys, nil, "ada", time.Now())
		w := taken.Workload
		if c.was.Name = "db"; c.was.Owner != "" {
			s.put(c.was)
			_, err = s.Rebuild("c1", Rebuilt{}, Findings{Surveys: surveys})
			w = s.Workloads["db"]
		}
		if err != nil || w.Owner != c.want.Owner || w.Life != c.want.Life || w.Epoch != c.want.Epoch {
			t.Errorf("%s: %s on %s at %s: %v", what, w.Life, w.Owner, w.Epoch, err)
		}
	}
}

func TestABackupLosesNoWorkloadThatHasGoneToAHostThatItLacks(t *testing.T) {
	restore := func(off ...string) (Workload, error) {
		s := New()
		s.Format, s.Hosts = protocol.Current, map[string]Host{"a": {Name: "a"}, "b": {Name: "b"}}
		s.put(Workload{Name: "db", Owner: "a", Epoch: 1, Life: Started, Protection: &api.Protection{Every: time.Minute, Copies: 1, Lease: time.Minute}})
		surveys := map[string]workerapi.Survey{"a": {}, "b": surveyOfPoints(2, "x")}
		_, err := s.Rebuild("c1", Rebuilt{Off: off}, Findings{Surveys: surveys, Stale: true})
		return s.Workloads["db"], err
	}
	if _, err := restore(); errs.KindOf(err) != errs.Refused {
		t.Errorf("x is unheard: %v", err)
	}
	if w, err := restore("x"); err != nil || w.Life != Lost || !w.ByHand || w.Branch.IsZero() {
		t.Errorf("x is off: %s, by hand %t: %v", w.Life, w.ByHand, err)
	}
}
