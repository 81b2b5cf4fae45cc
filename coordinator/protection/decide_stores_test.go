package protection

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func cordoned(h *Host) { h.Cordoned = true }

func TestADrainWaitsOnlyForPointsThatHaveSomewhereToGo(t *testing.T) {
	for what, c := range map[string]struct {
		changes []func(*View)
		leaves  bool
	}{
		"other hosts can keep them": {nil, true},
		"--to names no other host":  {[]func(*View){web(func(w *record.Workload) { w.Protection.To = []string{"b"} })}, false},
		"the doctor refuses the others": {[]func(*View){func(v *View) {
			v.Refused = map[string]map[string]Refusal{"web": {"c": {Why: "libc"}, "d": {Why: "libc"}}}
		}}, false},
		"the others are full":        {[]func(*View){host("c", func(h *Host) { h.Full = true }), host("d", cordoned)}, false},
		"the drained host is silent": {[]func(*View){host("b", silent(time.Minute))}, false},
		"nothing explains them":      {[]func(*View){forgotten}, false},
	} {
		if got := view(append(c.changes, host("b", cordoned))...).Leaving("b"); (len(got) > 0) != c.leaves {
			t.Errorf("%s: it waits for %v", what, got)
		}
	}
}

func TestPointsThatNothingExplainsAreListed(t *testing.T) {
	for what, c := range map[string]struct {
		change func(*View)
		listed bool
	}{
		"of a protected workload":                     {func(*View) {}, false},
		"of an unknown one":                           {forgotten, true},
		"of a removed one":                            {func(v *View) { forgotten(v); removed("b", 3)(v) }, false},
		"of an unprotected one":                       {unprotected, false},
		"of one whose protection the record has lost": {web(func(w *record.Workload) { w.Protection = nil }), true},
	} {
		if got := view(c.change).Unexplained("b"); (len(got) > 0) != c.listed {
			t.Errorf("%s: %+v", what, got)
		}
	}
}

func TestTheRecordChangesWithTheHostsAndNotWithEachPoint(t *testing.T) {
	v := view(web(func(w *record.Workload) { w.Protection.Copies, w.Points.To = 2, []string{"b", "c"} }),
		told(func(o *Order) { o.To = append(o.To, workerapi.Peer{Host: "c", Address: "c:1"}) }),
		host("c", func(h *Host) { h.Points = points("web", 3, time.Minute) }))
	said := v.Status["web"].Points
	said.Order = 7
	orders(v)
	behind := func() bool { orders(v); return !v.Workloads["web"].Points.On("c").Behind.IsZero() }
	v.host("b", func(h *Host) { h.Points = points("web", 3, 0) })
	if actions, _ := Next(v); len(actions) > 0 {
		t.Errorf("a new point leads to %+v", actions)
	}
	if said.Failing = map[string]workload.Failures{"c": {Count: 1}}; !behind() {
		t.Error("a host that has missed a point is not behind")
	}
	if said.Failing = nil; !behind() {
		t.Error("each point of an unsteady host changes the record")
	}
	if v.Now = v.Now.Add(2 * behindFor); behind() {
		t.Error("a host that has caught up stays behind")
	}
}

func TestTheMembersOfASetGetTheSamePointHosts(t *testing.T) {
	v := view(web(func(w *record.Workload) { w.Protection.With = []string{"zoo"} }))
	zoo := record.Workload{Name: "zoo", Owner: "a", Epoch: 1, Life: record.Started, Protection: &api.Protection{Copies: 1, With: []string{"web"}}}
	v.Workloads["zoo"] = zoo
	both := func() (names []string) {
		for _, name := range []string{"web", "zoo"} {
			hosts, _ := v.PointHosts(v.Workloads[name])
			names = append(names, hosts[0].Name)
		}
		return names
	}
	if got := both(); !slices.Equal(got, []string{"b", "b"}) {
		t.Errorf("they are on %v", got)
	}
	for name, w := range v.Workloads { // a label does the same
		w.Protection.With, w.Labels = nil, labels.Set{api.SetLabel: "site"}
		v.Workloads[name] = w
	}
	if got := both(); !slices.Equal(got, []string{"b", "b"}) {
		t.Errorf("protected apart, they are on %v", got)
	}
	v.Refused = map[string]map[string]Refusal{"zoo": {"b": {Why: "libc"}, "c": {Why: "libc"}}}
	if got := both(); !slices.Equal(got, []string{"d", "d"}) {
		t.Errorf("with one host that suits both, they are on %v", got)
	}
	v.Refused["web"] = map[string]Refusal{"c": {Why: "cpu"}}
	v.Refused["zoo"] = map[string]Refusal{"b": {Why: "libc"}, "d": {Why: "libc"}}
	if got := both(); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("with no host that suits both, they are on %v", got)
	}
}

func TestNoRecoveryPassesOverASilentHostWithANewerPoint(t *testing.T) {
	type state struct {
		record.Workload
		p      api.Point
		o      api.RecoverOptions
		ours   record.Store
		theirs record.Store
		said   workerapi.KeptPoints
	}
	held := func(s *state) {
		s.Output = &record.HeldOutput{Epoch: 3, Order: 9, Since: map[string]uint64{"b": 9, "c": 9}}
	}
	for what, c := range map[string]struct {
		change func(*state)
		waits  bool
	}{
		"it got the same points":             {func(*state) {}, false},
		"it was replaced":                    {func(s *state) { s.theirs.Order = 6 }, false},
		"it has those of an earlier epoch":   {func(s *state) { s.theirs.Epoch, s.theirs.Order = 2, 99 }, false},
		"it has those of a later epoch":      {func(s *state) { s.theirs.Epoch = 4 }, true},
		"it has those of a later order":      {func(s *state) { s.theirs.Order = 8 }, true},
		"both were named, and ours got none": {func(s *state) { s.theirs.Order, s.ours.Order = 8, 8 }, true},
		"ours has missed points":             {func(s *state) { s.ours.Behind = noon }, true},
		"it has missed points":               {func(s *state) { s.theirs.Behind = noon }, false},
		"an older release took the point":    {func(s *state) { s.p.Order = 0 }, false},
		"it has reported a later number at an earlier time": {func(s *state) {
			s.said = workerapi.KeptPoints{Workload: "web", Epoch: 3, Number: 6, Newest: noon.Add(-time.Hour)}
		}, true},
		"a person names the point": {func(s *state) { s.theirs.Epoch, s.o.Point = 4, noon }, false},
		"a person has given its points up": {func(s *state) {
			s.theirs.Epoch, s.Recovery = 4, &api.Recovery{Asked: true, Epoch: 5}
		}, false},
		"ours is older than the point that the person chose": {func(s *state) {
			s.theirs.Epoch, s.Recovery = 4, &api.Recovery{Asked: true, Epoch: 5, PointEpoch: 4}
		}, true},
		"held output waited for it, and ours may lack answers": {held, true},
		"ours has all that clients have seen": {func(s *state) {
			held(s)
			s.theirs.Order, s.p.Hold, s.p.Resume = 8, 9, "resume"
		}, false},
	} {
		s := state{
			Workload: record.Workload{Name: "web", Owner: "a", Life: record.Lost},
			p:        api.Point{Host: "b", Point: workerapi.Point{Epoch: 3, Order: 7, Number: 5, Time: noon}},
			ours:     record.Store{Host: "b", Epoch: 3, Order: 7}, theirs: record.Store{Host: "c", Epoch: 3, Order: 7},
		}
		c.change(&s)
		s.Points = &record.Points{Stores: []record.Store{s.ours, s.theirs}}
		err := NoNewer(s.Workload, s.p, s.o, []Unheard{{"c", s.said}})
		if (err != nil) != c.waits || c.waits && !strings.HasSuffix(errs.NextOf(err), "drover recover web --point 2026-01-01T12:00:00Z") {
			t.Errorf("%s: %v; %s", what, err, errs.NextOf(err))
		}
	}
}
