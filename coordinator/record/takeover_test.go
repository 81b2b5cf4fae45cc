package record

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/compat"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func surveyOfTree(epoch migration.Epoch) workerapi.Survey {
	return workerapi.Survey{Workloads: []workload.Status{{Name: "db", Spec: workload.Spec{Name: "db"}, Epoch: epoch, State: workload.Running}}}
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
		s.Format = compat.Format
		got, err := s.Reconstruct("db", map[string]workerapi.Survey{"a": c.a, "b": c.b}, c.off, "ada", time.Now())
		w := got.Workload
		if w.Owner != c.owner || w.Life != c.life || w.ByHand != (c.life == Lost) || w.Branch.IsZero() != (err != nil) || c.owner == "" && errs.KindOf(err) != c.refused {
			t.Errorf("%s: %q on %q, by hand %t: %v", what, w.Life, w.Owner, w.ByHand, err)
		}
	}
}

func TestABackupLosesNoWorkloadThatHasGoneToAHostThatItLacks(t *testing.T) {
	restore := func(off ...string) (Workload, error) {
		s := New()
		s.Format, s.Hosts = compat.Format, map[string]Host{"a": {Name: "a"}, "b": {Name: "b"}}
		s.put(Workload{Name: "db", Owner: "a", Epoch: 1, Life: Started, Protection: &api.Protection{Every: time.Minute, Copies: 1, Lease: time.Minute}})
		surveys := map[string]workerapi.Survey{"a": {}, "b": surveyOfPoints(2, "x")}
		_, err := s.RebuildWith("c1", Rebuilt{Off: off}, Findings{Surveys: surveys, Stale: true})
		return s.Workloads["db"], err
	}
	if _, err := restore(); errs.KindOf(err) != errs.Refused {
		t.Errorf("x is unheard: %v", err)
	}
	if w, err := restore("x"); err != nil || w.Life != Lost || !w.ByHand || w.Branch.IsZero() {
		t.Errorf("x is off: %s, by hand %t: %v", w.Life, w.ByHand, err)
	}
}
