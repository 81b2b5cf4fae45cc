package record

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/labels"
)

func TestTheRecordKnowsWhichMemberAwaitsItsProjectsProtection(t *testing.T) {
	join := func(name string) Change {
		return WorkloadAdd{Spec: spec(name), Owner: "a", Joins: true, Labels: labels.Set{api.SetLabel: "blog", api.ProjectLabel: "blog"}}
	}
	protect := WorkloadProtect{Name: "db", Protection: minutely()}
	for name, c := range map[string]struct {
		changes []Change
		want    bool
	}{
		"it has joined":                {[]Change{protect, join("app")}, true},
		"it was left out":              {[]Change{join("app"), protect}, false},
		"it has got it":                {[]Change{protect, join("app"), WorkloadProtect{Name: "app", Protection: with("db")}}, false},
		"another has named it":         {[]Change{protect, join("app"), WorkloadProtect{Name: "db", Protection: with("app")}}, false},
		"it was unprotected":           {[]Change{protect, join("app"), WorkloadProtect{Name: "app"}}, false},
		"the project was unprotected":  {[]Change{protect, join("app"), WorkloadProtect{Name: "db"}, protect}, false},
		"the project's was set afresh": {[]Change{protect, join("app"), protect}, true},
	} {
		b := settled(t)
		b.Format = 9
		if got := b.do(join("db")).do(c.changes...).Workloads["app"].ProtectionDue; got != c.want {
			t.Errorf("%s: due is %t", name, got)
		}
	}
	for format, want := range map[int]bool{9 - 1: false, 9: true} {
		b := settled(t)
		b.Format = 9
		app := b.do(join("db"), join("app")).Workloads["app"]
		app.Life, app.Since, b.Format = Exited, time.Time{}, format
		b.put(app)
		if got := b.do(protect).Workloads["app"].ProtectionDue; got != want {
			t.Errorf("format %d: due is %t for a member that did not run", format, got)
		}
	}
}
