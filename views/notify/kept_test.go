package notify

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/model/reason"
	"drover/testenv/release/kept"
)

func TestTheStateOfEveryReleaseOpensWhole(t *testing.T) {
	kept.Each(t, "notify", func(t *testing.T, dir string) {
		const file = "var/tmp/notify.json"
		var s state
		if err := s.load(filepath.Join(dir, file)); err != nil {
			t.Fatal(err)
		}
		silent := func(q queued) bool {
			return q.Type == ProblemRaised && q.Code == reason.HostSilent && q.Name == "gamma"
		}
		if s.Cluster != "demo" || len(s.Seen) == 0 || len(s.Open) == 0 || !slices.ContainsFunc(s.Queue, silent) {
			t.Errorf("the state is %+v", s)
		}
		if err := s.save(filepath.Join(dir, "again.json")); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(kept.JSON[any](t, dir, file), kept.JSON[any](t, dir, "again.json")); diff != "" {
			t.Errorf("it was not read whole:\n%s", diff)
		}
	})
}
