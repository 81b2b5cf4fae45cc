package protection

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// view is web, which runs on a and was told to send its points to b an hour ago, and hosts b, c and d that can keep
// them. c has most free disk.
func view(changes ...func(*View)) View {
	v := View{
		Now: noon, Signer: "key", Hosts: map[string]Host{}, Status: map[string]workload.Status{},
		Told: map[string]Order{},
		Workloads: map[string]record.Workload{"web": {
			Name: "web", Owner: "a", Epoch: 3, First: 2, Line: 2, Life: record.Started,
			Points:     &record.Points{Order: 7, Epoch: 3, To: []string{"b"}, Stores: []record.Store{{Host: "b", Epoch: 3, Order: 7}}},
			Protection: &api.Protection{Every: time.Minute, Copies: 1},
		}},
	}
	for i, name := range []string{"a", "b", "c", "d"} {
		v.Hosts[name] = Host{Name: name, Address: name + ":1", Heard: noon, DiskFree: []int64{1, 10, 30, 20}[i]}
	}
	v.host("b", func(h *Host) { h.Points = points("web", 3, time.Minute) })
	v.Status["web"] = workload.Status{Name: "web", Epoch: 3, State: workload.Running,
		Points: &workload.Points{Newest: noon.Add(-time.Minute)}}
	v.Told["web"] = Order{Owner: "a", Epoch: 3, Every: time.Minute, To: []workerapi.Peer{{Host: "b", Address: "b:1"}},
		Signer: "key", At: noon.Add(-time.Hour), Until: noon.Add(23 * time.Hour)}
	for _, f := range changes {
		f(&v)
	}
	return v
}

// points are those that a host keeps, the newest of that age.
func points(name string, epoch int, age time.Duration) []workerapi.KeptPoints {
	var kept workerapi.KeptPoints
	kept.Workload, kept.Newest, kept.Count = name, noon.Add(-age), 1
	for range epoch {
		kept.Epoch++
	}
	return []workerapi.KeptPoints{kept}
}

func (v *View) host(name string, f func(*Host)) {
	h := v.Hosts[name]
	f(&h)
	v.Hosts[name] = h
}

func host(name string, f func(*Host)) func(*View) { return func(v *View) { v.host(name, f) } }

func web(f func(*record.Workload)) func(*View) {
	return func(v *View) {
		w := v.Workloads["web"]
		if w.Protection != nil {
			p := *w.Protection
			w.Protection = &p
		}
		f(&w)
		v.Workloads["web"] = w
	}
}

func refused(host, why string) func(*View) {
	return func(v *View) { v.Refused = map[string]map[string]Refusal{"web": {host: {Why: why, Mend: "mend it"}}} }
}

func newLeader(v *View) { v.Told = map[string]Order{} }

func silent(d time.Duration) func(*Host) {
	return func(h *Host) { h.Heard, h.Silent = noon.Add(-d), d }
}

func told(f func(*Order)) func(*View) {
	return func(v *View) {
		o := v.Told["web"]
		f(&o)
		v.Told["web"] = o
	}
}

// moved gives web to b, its point host.
func moved(v *View) {
	web(func(w *record.Workload) { w.Owner, w.Epoch = "b", 4 })(v)
	v.Status["web"] = workload.Status{Name: "web", Epoch: 4, State: workload.Running}
}

func unprotected(v *View) {
	web(func(w *record.Workload) {
		w.Protection, w.Points = nil, &record.Points{Order: 8, Epoch: 3, Unwanted: true, Stores: w.Points.Stores}
	})(v)
}

// removed has the record order a host's points of a removed web dropped, up to an epoch.
func removed(host string, epoch migration.Epoch) func(*View) {
	return func(v *View) {
		v.Discards = append(v.Discards, record.Discard{Name: "web", Host: host, Epoch: epoch, Time: noon})
	}
}

func forgotten(v *View) { delete(v.Workloads, "web") }

// later has time pass once the leader has made its notes.
func later(d time.Duration) func(*View) {
	return func(v *View) {
		orders(*v)
		v.Now = v.Now.Add(d)
		told(func(o *Order) { o.Until = o.Until.Add(10 * d) })(v)
	}
}

// orders makes the notes that Next asks for, and returns what it then has for the hosts.
func orders(v View) []Action {
	for {
		actions, _ := Next(v)
		i := slices.IndexFunc(actions, func(a Action) bool { _, notes := a.Change.(record.PointsNote); return notes })
		if i < 0 {
			return actions
		}
		w := v.Workloads[actions[i].Workload]
		p := *cmp.Or(w.Points, &record.Points{})
		p.Stores, w.Points = actions[i].Change.(record.PointsNote).Stores, &p
		v.Workloads[w.Name] = w
	}
}

func TestWhichOrdersAreGiven(t *testing.T) {
	for _, c := range []struct {
		what    string
		changes []func(*View)
		want    string
	}{
		{"all is as it was told", nil, ""},
		{"a new leader, and one host has points already", []func(*View){newLeader}, "protect web on a by b"},
		{"a new leader, and the recorded host has no point yet", []func(*View){newLeader, host("b", func(h *Host) { h.Points = nil })},
			"protect web on a by b"},
		{"a new leader, and nobody has points", []func(*View){newLeader, host("b", func(h *Host) { h.Points = nil }),
			web(func(w *record.Workload) { w.Points = nil })},
			"protect web on a by c"},
		{"a new leader, and the one with most disk has points of an earlier workload of that name",
			[]func(*View){newLeader, removed("c", 1),
				host("c", func(h *Host) { h.Points = points("web", 1, time.Second) })},
			"protect web on a by b, drop points web on c"},
		{"the interval was changed", []func(*View){web(func(w *record.Workload) { w.Protection.Every = time.Second })},
			"protect web on a by b"},
		{"the rule was changed",
			[]func(*View){web(func(w *record.Workload) { w.Protection.Keep = retention.Rule{{For: time.Hour}} })},
			"protect web on a by b"},
		{"another copy is wanted", []func(*View){web(func(w *record.Workload) { w.Protection.Copies = 2 })},
			"protect web on a by b c"},
		{"other hosts are to keep them",
			[]func(*View){web(func(w *record.Workload) { w.Protection.To = []string{"d"} })}, "protect web on a by d"},
		{"the epoch is another", []func(*View){web(func(w *record.Workload) { w.Epoch = 5 })}, "protect web on a by b"},
		{"the point host has moved", []func(*View){host("b", func(h *Host) { h.Address = "b:2" })},
			"protect web on a by b"},
		{"it has moved to its point host", []func(*View){moved}, "protect web on b by c"},
		{"it is being moved", []func(*View){moved, web(func(w *record.Workload) { w.Migration = "m" })}, ""},
		{"two thirds of the permit's life are left",
			[]func(*View){told(func(o *Order) { o.At, o.Until = noon.Add(-time.Hour), noon.Add(2*time.Hour) })}, ""},
		{"less than a third is",
			[]func(*View){told(func(o *Order) { o.At, o.Until = noon.Add(-3*time.Hour), noon.Add(time.Hour) })},
			"protect web on a by b"},
		{"another key signs", []func(*View){func(v *View) { v.Signer = "next" }}, "protect web on a by b"},
		{"the owner's worker was restarted",
			[]func(*View){func(v *View) { v.Status["web"] = workload.Status{State: workload.Running} }},
			"protect web on a by b"},
		{"the owner has just been told",
			[]func(*View){func(v *View) { v.Status["web"] = workload.Status{State: workload.Running} },
				told(func(o *Order) { o.At = noon.Add(-settled) })}, ""},
		{"the owner is silent", []func(*View){newLeader, host("a", silent(time.Minute))}, ""},
		{"the point host is silent for less than a minute", []func(*View){host("b", silent(59*time.Second))}, ""},
		{"the point host is silent for a minute", []func(*View){host("b", silent(time.Minute))},
			"protect web on a by c"},
		{"the point host is silent, and nobody can take its place", []func(*View){host("b", silent(time.Hour)),
			host("c", silent(time.Hour)), host("d", func(h *Host) { h.TooOld = true })}, ""},
		{"the point host is cordoned", []func(*View){host("b", func(h *Host) { h.Cordoned = true })},
			"protect web on a by c"},
		{"a former point host is cordoned, and has a point that the rule keeps",
			[]func(*View){host("c", func(h *Host) { h.Points, h.Cordoned = points("web", 3, time.Hour), true }),
				web(func(w *record.Workload) { w.Protection.Keep = retention.Rule{{Count: 7, For: 24 * time.Hour}} }),
				told(func(o *Order) { o.Keep = retention.Rule{{Count: 7, For: 24 * time.Hour}} })},
			"move points web on c to b"},
		{"the point host of a workload that is lost is cordoned",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet,
				web(func(w *record.Workload) { w.Life = record.Lost })}, "move points web on b to c as a copy"},
		{"the point host is cordoned, and the owner silent",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet, host("a", silent(time.Minute))},
			"move points web on b to c as a copy"},
		{"the point host of a workload that is being recovered is cordoned",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet,
				web(func(w *record.Workload) { w.Life = record.Starting })}, ""},
		{"the only host beside the owner is cordoned",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet, host("a", silent(time.Minute)),
				func(v *View) { delete(v.Hosts, "c"); delete(v.Hosts, "d") }}, ""},
		{"one with more disk is cordoned",
			[]func(*View){host("b", silent(time.Hour)), host("c", func(h *Host) { h.Cordoned = true })},
			"protect web on a by d"},
		{"it has ended", []func(*View){newLeader, web(func(w *record.Workload) { w.Life = record.Exited })}, ""},

		{"it is protected no more", []func(*View){unprotected}, "unprotect web on a"},
		{"it is protected no more, and its owner's last status still names a point",
			[]func(*View){unprotected, newLeader}, "unprotect web on a"},
		{"it is protected no more before its owner has said that it takes points",
			[]func(*View){unprotected, takesNone}, "unprotect web on a"},
		{"it is protected no more, and its owner takes no points", []func(*View){unprotected, newLeader, takesNone},
			"drop points web on b"},
		{"it is protected no more, and lost",
			[]func(*View){unprotected, web(func(w *record.Workload) { w.Life = record.Lost }), quiet}, ""},
		{"it is protected no more, and being recovered",
			[]func(*View){unprotected, web(func(w *record.Workload) { w.Life = record.Starting }), quiet}, ""},
		{"it is protected no more, and its owner silent",
			[]func(*View){unprotected, quiet, host("a", silent(time.Hour))}, ""},
		{"it is protected no more, and its owner was removed",
			[]func(*View){unprotected, quiet, func(v *View) { delete(v.Hosts, "a") }}, ""},
		{"it is protected no more, and nobody has ordered that", []func(*View){newLeader, takesNone,
			web(func(w *record.Workload) { w.Protection = nil })}, ""},
		{"it is protected no more, and has a point from after that order", []func(*View){unprotected, newLeader, takesNone,
			host("b", func(h *Host) { h.Points[0].Order = 9 })}, ""},
		{"it was removed", []func(*View){forgotten, removed("b", 3)}, "drop points web on b"},
		{"the record does not know it", []func(*View){forgotten}, ""},
		{"the record knows only that an earlier one was removed", []func(*View){forgotten, removed("b", 2)}, ""},
		{"the best host has points of that name from another cluster", []func(*View){host("b", silent(time.Hour)),
			host("c", func(h *Host) { h.Points = points("web", 3, time.Hour); h.Points[0].KeyID = "other" })}, "protect web on a by d"},
		{"the best host has yet to drop those of a removed workload", []func(*View){host("b", silent(time.Hour)), removed("c", 1),
			host("c", func(h *Host) { h.Points = points("web", 1, time.Hour) })}, "drop points web on c"},
		{"the point host stores nothing", []func(*View){func(v *View) {
			v.Refused = map[string]map[string]Refusal{"web": {"b": {Why: "stores none", Stores: true}}}
		}}, "protect web on a by c"},
		{"the owner follows an earlier order", []func(*View){func(v *View) { v.Status["web"].Points.Order = 6 }}, "protect web on a by b"},
		{"the only allowed host of a lost workload is cordoned",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet,
				web(func(w *record.Workload) { w.Life, w.Protection.To = record.Lost, []string{"b"} })}, ""},
		{"the points of a lost workload have been copied",
			[]func(*View){host("b", func(h *Host) { h.Cordoned = true }), quiet, web(func(w *record.Workload) { w.Life = record.Lost }),
				host("d", func(h *Host) { h.Points = points("web", 3, time.Minute) })}, ""},
		{"a former point host has an older point, and the newest is damaged",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) }),
				host("b", func(h *Host) { h.Points[0].Damage = "a bit" })}, ""},
		{"a former point host has the last point from before a move",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 2, time.Hour) }), later(9 * time.Minute)}, ""},
		{"a former point host has the last point from before a recovery",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 2, time.Hour) }),
				web(func(w *record.Workload) { w.Line = 3 }), later(23 * time.Hour)}, ""},
		{"a former point host has the last point from before a crash",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour); h.Points[0].Started = noon.Add(-2 * time.Hour) }),
				host("b", func(h *Host) { h.Points[0].Started = noon.Add(-time.Minute) }), later(23 * time.Hour)}, ""},
		{"a day has passed since that recovery",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 2, time.Hour) }),
				web(func(w *record.Workload) { w.Line = 3 }), later(24 * time.Hour)}, "drop points web on c"},
		{"a former point host still has to keep the last point of an earlier epoch",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour); h.Points[0].Until = noon.Add(time.Hour) })}, ""},
		{"a former point host has an older point",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) })}, "drop points web on c"},
		{"a former point host has an older point, and the one with the newest is silent",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) }), host("b", silent(10*time.Second))}, ""},
		{"a former point host has an older point, and the owner is new and has sent none yet",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) }),
				web(func(w *record.Workload) { w.Epoch = 4 })}, "protect web on a by b"},
		{"a former point host has an older point, and others have none of the newest one's instant",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) }),
				host("b", func(h *Host) { h.Points[0].Apart = true })}, ""},
		{"a former point host has a point of an earlier owner, whose clock was ahead",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 2, time.Second) }), later(10 * time.Minute)}, "drop points web on c"},
		{"a former point host has the newest point",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Second) })}, ""},
		{"a former point host has a point that the rule keeps",
			[]func(*View){host("c", func(h *Host) { h.Points = points("web", 3, time.Hour) }),
				web(func(w *record.Workload) { w.Protection.Keep = retention.Rule{{Count: 7, For: 24 * time.Hour}} }),
				told(func(o *Order) { o.Keep = retention.Rule{{Count: 7, For: 24 * time.Hour}} })}, ""},
	} {
		actions := orders(view(c.changes...))
		var got []string
		for _, a := range actions {
			text := fmt.Sprintf("%s %s on %s", a.Do, a.Workload, a.Host)
			for i, k := range a.Order.To {
				text += map[bool]string{true: " by ", false: " "}[i == 0] + k.Host
			}
			if a.Do == Move {
				text += " to " + a.To.Host
			}
			if a.Copy {
				text += " as a copy"
			}
			got = append(got, text)
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %q, want %q", c.what, got, c.want)
		}
	}
}

func takesNone(v *View) { v.Status["web"] = workload.Status{State: workload.Running} }

// quiet has the owner say nothing of the workload.
func quiet(v *View) { delete(v.Status, "web") }

func TestWhyThereAreTooFewPointHosts(t *testing.T) {
	for want, changes := range map[string][]func(*View){
		"": nil,
		"no host can keep restore points of web: d is cordoned": {newLeader,
			host("d", func(h *Host) { h.Cordoned = true }),
			web(func(w *record.Workload) { w.Protection.To = []string{"a", "d"} })},
		"1 of 3 hosts can keep restore points of web: c is not heard of; d must be upgraded": {
			host("c", silent(time.Minute)),
			host("d", func(h *Host) { h.TooOld = true }), web(func(w *record.Workload) { w.Protection.Copies = 3 })},
		"no host can keep restore points of web: d has no room for more": {newLeader,
			host("d", func(h *Host) { h.Full = true }),
			web(func(w *record.Workload) { w.Protection.To = []string{"d"} })},
		"no host can keep restore points of web: c could not restore it: cpu on c: avx2 is missing": {newLeader,
			refused("c", "cpu on c: avx2 is missing"),
			web(func(w *record.Workload) { w.Protection.To = []string{"c"} })},
	} {
		_, short := Next(view(changes...))
		why := short["web"]
		if why.Text != want || (why.Code == reason.NoHostForPoints) != (want != "") {
			t.Errorf("got %+v, want %q", why, want)
		}
	}
}

func TestHowLongARuleMayKeepAPoint(t *testing.T) {
	for want, rule := range map[time.Duration]retention.Rule{
		0: nil, 7 * 24 * time.Hour: {{For: time.Hour}, {Count: 7, For: 24 * time.Hour}},
		math.MaxInt64: {{Count: 1000, For: math.MaxInt64 / 2}},
	} {
		if got := longest(rule); got != want {
			t.Errorf("%v: %s, want %s", rule, got, want)
		}
	}
}
