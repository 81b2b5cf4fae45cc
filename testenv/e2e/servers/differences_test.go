package servers

import (
	"strings"
	"testing"
	"time"
)

func TestTheOracleNoticesWhatAMoveGetsWrong(t *testing.T) {
	const name = "/srv/db/table"
	var none file
	old, other := file{Mode: 0o644, Content: "old"}, file{Mode: 0o644, Content: "other"}
	began := time.Now()
	with := func(f file, modified time.Time) fileSystem {
		all := fileSystem{time: began, files: map[string]file{}, modified: map[string]time.Time{name: modified}}
		if f != none {
			all.files[name] = f
		}
		return all
	}
	for what, c := range map[string]struct {
		fresh, source, own, target file
		isRewritten                bool
		busy                       []string
		listed                     []listing
		want                       string
	}{
		"it has come along":                 {source: old, target: old},
		"it has stayed behind":              {source: old, want: "is missing"},
		"it has stayed, and is listed":      {source: old, listed: []listing{{path: "/srv"}}},
		"the listing leaves it out":         {source: old, listed: []listing{{path: "/srv", except: []string{"/srv/db"}}}, want: "is missing"},
		"the target has kept its version":   {source: old, own: other, target: other, want: "instead of"},
		"it has lost an attribute":          {source: file{Mode: 0o644, Content: "old", Attributes: "a"}, target: old, want: "instead of"},
		"its service has written since":     {source: old, target: other, isRewritten: true, busy: []string{"/srv/db"}},
		"something else has written since":  {source: old, target: other, isRewritten: true, want: "instead of"},
		"a busy file is an earlier version": {source: old, target: other, busy: []string{"/srv/db"}, want: "instead of"},
		"the target's own file is gone":     {own: other, want: "is gone"},
		"a removal has come along":          {fresh: old, own: old},
		"a removal has not come along":      {fresh: old, own: old, target: old, want: "was removed"},
		"nobody had it":                     {target: old, want: "has appeared"},
	} {
		modified := began.Add(-time.Hour)
		if c.isRewritten {
			modified = began.Add(time.Hour)
		}
		wrong, _ := comparison{
			fresh: with(c.fresh, began), source: with(c.source, began), own: with(c.own, began), target: with(c.target, modified),
			busy: c.busy, listed: c.listed,
		}.differences()
		if got := strings.Join(wrong, "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the oracle says %q", what, got)
		}
	}
}
