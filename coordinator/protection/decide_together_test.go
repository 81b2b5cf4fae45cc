package protection

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// group is view with workloads that share the instants of web's restore points.
func group(change func(v *View, db *record.Workload)) View {
	v := view()
	names := []string{"cache", "db", "web"}
	for _, name := range names {
		w := v.Workloads["web"]
		p := *w.Protection
		p.With = slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
		w.Name, w.Protection = name, &p
		v.Workloads[name] = w
		v.Status[name] = workload.Status{Name: name, Epoch: 3, State: workload.Running}
	}
	db := v.Workloads["db"]
	change(&v, &db)
	v.Workloads["db"] = db
	return v
}

func TestWhoseRestorePointsAreOfOneInstant(t *testing.T) {
	for _, c := range []struct {
		what   string
		change func(v *View, db *record.Workload)
		why    string // db's are not; "" if they are
		fix    string
	}{
		{"all run on a", func(*View, *record.Workload) {}, "", ""},
		{"db has moved", func(_ *View, db *record.Workload) { db.Owner = "b" }, "db runs on b", "drover migrate db --to a"},
		{"db is on its way", func(_ *View, db *record.Workload) { db.Migration = "m" }, "db is being moved", ""},
		{"db has ended", func(_ *View, db *record.Workload) { db.Life = record.Exited }, "db is exited", "if it should run: drover start db"},
		{"db is stopped", func(v *View, _ *record.Workload) {
			v.Status["db"] = workload.Status{Name: "db", Epoch: 3, State: workload.Stopped}
		}, "db is stopped", "if it should run: drover continue db"},
		{"nobody keeps db's", func(_ *View, db *record.Workload) { db.Protection.To = []string{"a"} }, "db has no host", ""},
		{"its host has not spoken of db yet", func(v *View, _ *record.Workload) { delete(v.Status, "db") }, "", ""},
	} {
		v := group(c.change)
		orders := map[string][]string{}
		actions, _ := Next(v)
		for _, a := range actions {
			if a.Do == Begin {
				orders[a.Workload] = a.Order.With
			}
		}
		want := map[string][]string{"web": {"cache", "db"}, "cache": {"db", "web"}}
		if c.why != "" {
			want = map[string][]string{"web": {"cache"}, "cache": {"web"}}
		}
		delete(orders, "db")
		if !maps.EqualFunc(orders, want, slices.Equal) {
			t.Errorf("%s: the orders are %v", c.what, orders)
		}
		why := v.Apart()["web"]
		if (why.Code == reason.PointsApart) != (c.why != "") || !strings.Contains(why.Text, c.why) || why.Command != c.fix {
			t.Errorf("%s: web says %+v", c.what, why)
		}
	}
}

func TestAPointThatOthersMissIsNotGoneBackTo(t *testing.T) {
	point := func(name string, minutes int, apart bool) api.Point {
		return api.Point{Host: "b", Point: workerapi.Point{Workload: name, Epoch: 3, Apart: apart, With: []string{"db", "cache"},
			Time: noon.Add(time.Duration(minutes) * time.Minute)}}
	}
	mine := []api.Point{point("web", 2, true), point("web", 1, false)}
	recovered := map[string]record.Workload{"cache": {Recovery: &api.Recovery{Point: noon.Add(2 * time.Minute)}}}
	for _, c := range []struct {
		what      string
		mine      []api.Point
		others    []api.Point
		workloads map[string]record.Workload
		want      int // minutes
	}{
		{"all have it", mine, []api.Point{point("db", 2, true), point("cache", 2, false)}, nil, 2},
		{"cache has it not", mine, []api.Point{point("db", 2, true), point("cache", 1, false)}, nil, 1},
		{"cache has gone back to it", mine, []api.Point{point("db", 2, true)}, recovered, 2},
		{"nobody is heard of", mine, nil, nil, 1},
		{"there is no other", mine[:1], nil, nil, 2},
	} {
		if got := OneInstant(c.mine, c.others, c.workloads); !got[0].Time.Equal(noon.Add(time.Duration(c.want) * time.Minute)) {
			t.Errorf("%s: it goes back to %+v", c.what, got)
		}
	}
}
