package safety

import (
	"testing"

	"drover/internal/model/migration"
)

func TestRules(t *testing.T) {
	runs, held := Copy{"a", true, true}, Copy{"b", false, true}
	two := []Copy{runs, {"b", true, true}}
	for _, c := range []struct {
		what   string
		err    error
		broken bool
	}{
		{"one runs, one is held", OneRuns([]Copy{runs, held}), false},
		{"two run", OneRuns(two), true},
		{"the owner runs", OwnerRuns([]Copy{runs, held}, "a"), false},
		{"another runs", OwnerRuns([]Copy{runs, held}, "b"), true},
		{"one of two is ended", Kept([]Copy{runs, held}, []Copy{held}), false},
		{"the last is ended", Kept([]Copy{held}, nil), true},
		{"the last whole one is ended", Kept([]Copy{held, {"c", false, false}}, []Copy{{"c", false, false}}), true},
		{"there was none", Kept(nil, nil), false},
		{"files on one disk", FilesKept([]Disk{{Host: "a"}, {Host: "b", Files: true}}), false},
		{"files on no disk", FilesKept([]Disk{{Host: "a", Aside: true}}), true},
		{"a host's own files aside", HostFilesKept([]Disk{{Host: "a", Aside: true}}), false},
		{"a host's own files nowhere", HostFilesKept([]Disk{{Host: "a", Aside: true}, {Host: "b", Lost: true}}), true},
		{"files aside where the workload is", PlaceGivenBack([]Disk{{Host: "a", Aside: true, Owns: true}}), false},
		{"files aside where it was", PlaceGivenBack([]Disk{{Host: "a", Aside: true}}), true},
		{"memory as old as the files", MemoryFits(false, false), false},
		{"memory older than the files", MemoryFits(true, false), true},
		{"memory older than the files, and a person wants it so", MemoryFits(true, true), false},
		{"settled", Settled([]Copy{runs}, "a"), false},
		{"settled elsewhere", Settled([]Copy{runs}, "b"), true},
		{"settled, but one is held", Settled([]Copy{runs, held}, "a"), true},
		{"settled, but with zeros in its memory", Settled([]Copy{{"a", true, false}}, "a"), true},
		{"nothing left", Settled(nil, "a"), true},
		{"it runs, and the record knows", Known([]Copy{runs}, true, true), false},
		{"it has ended, and the record knows", Known(nil, true, false), false},
		{"it runs, and the record has it dead", Known([]Copy{runs}, true, false), true},
		{"one is left, which is stopped", Known([]Copy{held}, true, true), false},
		{"none is left, and the record has it alive", Known(nil, true, true), true},
		{"nobody knows what came of a start", Known([]Copy{runs}, false, false), true},
		{"a first verdict", VerdictStands(migration.Undecided, migration.Abort), false},
		{"reclaim after commit", VerdictStands(migration.Commit, migration.Reclaim), false},
		{"abort after commit", VerdictStands(migration.Commit, migration.Abort), true},
		{"commit after abort", VerdictStands(migration.Abort, migration.Commit), true},
		{"a new owner at a new epoch", EpochRises("a", 1, "b", 2), false},
		{"a new owner at the old epoch", EpochRises("a", 1, "b", 1), true},
		{"an older epoch", EpochRises("a", 2, "a", 1), true},
		{"an order of now", NotOlder(2, 2), false},
		{"an order of then", NotOlder(1, 2), true},
		{"committed when held", HeldFirst(true), false},
		{"committed before", HeldFirst(false), true},
		{"after probation", SourceKept(true, true), false},
		{"in probation", SourceKept(false, true), true},
		{"while filling", SourceKept(true, false), true},
	} {
		if (c.err != nil) != c.broken {
			t.Errorf("%s: %v", c.what, c.err)
		}
	}
}
