package doctor

import (
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
)

func TestATreeMovesOnlyToACRIUThatIsNotOlder(t *testing.T) {
	tested := func(version string) engine.Features { return engine.Features{Version: version} }
	untested := engine.Features{Version: "4.10.0", Missing: []string{engine.MissingTested + ": 4.10.0 is newer than 4.3"}}
	for _, c := range []struct {
		source, target engine.Features
		moves, warns   bool
	}{
		{tested("4.2.1"), tested("4.3.0"), true, false},
		{tested("4.3.0"), tested("4.2.1"), false, false},
		{tested("4.3.0"), untested, true, true},
		{untested, tested("4.10.0"), true, true},
		{untested, tested("4.3.0"), false, false},
	} {
		f := &findings{host: "beta"}
		judgeCRIU(f, "alpha", c.source, c.target)
		if got := f.list[0]; (got.Verdict == workerapi.Go) != c.moves || (got.Grade == workerapi.Warning) != c.warns {
			t.Errorf("from %s to %s: %+v", c.source.Version, c.target.Version, got)
		}
	}
}
