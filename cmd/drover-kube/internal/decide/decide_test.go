package decide

import (
	"net/http"
	"slices"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"pgregory.net/rapid"

	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/testseed/property"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func running(name, node string, role pods.Role) *core.Pod {
	p := &core.Pod{ObjectMeta: meta.ObjectMeta{Name: name, UID: types.UID("uid-" + name), CreationTimestamp: meta.NewTime(now), Labels: map[string]string{}, Annotations: map[string]string{}}}
	p.Labels[pods.RoleLabel], p.Spec = string(role), core.PodSpec{NodeName: node, Containers: []core.Container{{Name: "main"}}}
	p.Status = core.PodStatus{
		Phase: core.PodRunning, PodIPs: []core.PodIP{{IP: "10.0.0.1"}},
		ContainerStatuses: []core.ContainerStatus{{Name: "main", State: core.ContainerState{Running: &core.ContainerStateRunning{}}}},
	}
	return p
}

// hop returns a view of a pod and its replacement, which waits, after changes.
func hop(changes ...func(*View, *pods.Move, *pods.Arrival)) View {
	v := View{Now: now, Old: running("old", "alpha", pods.Leaving), New: running("new", "beta", pods.Arriving), Record: Record{State: NotBegun}}
	m := pods.Move{Request: pods.Request{From: "alpha", Name: "old"}, Since: now, Next: v.New.UID}
	a, old, next := pods.Arrival{Request: m.Request, Replaces: v.Old.UID}, v.Old, v.New
	for _, change := range changes {
		change(&v, &m, &a)
	}
	old.Annotations[pods.MoveNote], next.Annotations[pods.ArrivalNote] = pods.Text(m), pods.Text(a)
	return v
}

type change = func(*View, *pods.Move, *pods.Arrival)

func state(s State) change {
	return func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Record.State = s }
}
func later(d time.Duration) change {
	return func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Now = now.Add(d) }
}

func alone(v *View, m *pods.Move, _ *pods.Arrival)    { v.New, m.Next = nil, "" }
func newGone(v *View, _ *pods.Move, _ *pods.Arrival)  { v.New = nil }
func oldGone(v *View, _ *pods.Move, _ *pods.Arrival)  { v.Old = nil }
func unfit(v *View, _ *pods.Move, _ *pods.Arrival)    { v.Refusals = []string{"it is unfit"} }
func busy(v *View, _ *pods.Move, _ *pods.Arrival)     { v.Busy = true }
func nodeGone(v *View, _ *pods.Move, _ *pods.Arrival) { v.NodeGone = true }
func unnoted(_ *View, m *pods.Move, _ *pods.Arrival)  { m.Next = "" }
func lastTry(_ *View, m *pods.Move, _ *pods.Arrival)  { m.Attempt = pods.Attempts - 1 }
func adopted(v *View, _ *pods.Move, _ *pods.Arrival)  { v.Record.Adopted = true }
func ordered(_ *View, _ *pods.Move, a *pods.Arrival)  { a.Ordered = true }
func done(_ *View, _ *pods.Move, a *pods.Arrival)     { a.Done = true }
func failed(_ *View, _ *pods.Move, a *pods.Arrival)   { a.Failure = &pods.Failure{Why: "no", At: now} }
func noRoom(_ *View, _ *pods.Move, a *pods.Arrival) {
	a.Failure = &pods.Failure{At: now, NoPlace: true}
}
func oldLeft(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Old.Labels[pods.RoleLabel] = string(pods.Left)
}
func oldEnded(v *View, _ *pods.Move, _ *pods.Arrival) { v.Old.Status.Phase = core.PodFailed }
func starting(v *View, _ *pods.Move, _ *pods.Arrival) { v.New.Status.ContainerStatuses = nil }

func opened(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.New.Status.Conditions = []core.PodCondition{{Type: pods.Gate, Status: core.ConditionTrue}}
}

func otherImage(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Old.Status.ContainerStatuses[0].ImageID = "sha256:1"
}

func oldStopsOver(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Old.Annotations[pods.ReservesNote], v.Old.Spec.NodeName = "db-0", "gamma"
}

func newStopsOver(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.New.Annotations[pods.ReservesNote] = "db-0"
}

func TestEachSituationHasItsStep(t *testing.T) {
	for name, c := range map[string]struct {
		view View
		want Kind
	}{
		"a marked pod gets a replacement":          {hop(alone), Create},
		"one that is unfit stays":                  {hop(alone, unfit), Stay},
		"it waits for its turn":                    {hop(alone, busy), Wait},
		"and for drover":                           {hop(alone, state(Unknown)), Wait},
		"but not for ever":                         {hop(alone, state(Unknown), later(2*time.Minute)), Stay},
		"a stopover is not given up":               {hop(oldStopsOver, alone, unfit), Wait},
		"unless its node is gone":                  {hop(oldStopsOver, alone, nodeGone), DropOld},
		"the pod learns of its replacement first":  {hop(unnoted), NoteMove},
		"seats are awaited":                        {hop(starting), Wait},
		"within a limit":                           {hop(starting, later(time.Hour)), NoteNew},
		"another image is refused":                 {hop(otherImage), NoteNew},
		"seated, it is adopted":                    {hop(), Adopt},
		"and then moved":                           {hop(ordered, adopted), Migrate},
		"a record that has lost it needs a person": {hop(ordered), AskPerson},
		"so does a pod that has moved in part":     {hop(state(Split)), AskPerson},
		"a replacement that runs is opened":        {hop(state(Released)), Open},
		"and handed over when it is done":          {hop(opened, state(Done)), Handover},
		"also if it was about to be given up":      {hop(opened, failed, state(Done)), Handover},
		"then the old pod goes":                    {hop(done), DropOld},
		"which is awaited":                         {hop(done, oldLeft), Wait},
		"and ends the move":                        {hop(done, oldGone), Finish},
		"or begins the next hop":                   {hop(newStopsOver, done, oldGone), Continue},
		"a rollback fails the attempt":             {hop(state(RolledBack)), NoteNew},
		"whose workloads go first":                 {hop(failed, adopted), Release},
		"unless their host does not answer":        {hop(failed, adopted, later(time.Minute)), NoteMove},
		"the last attempt ends the move":           {hop(failed, lastTry), Stay},
		"as does the lack of a node":               {hop(noRoom), Stay},
		"the failed replacement goes last":         {hop(failed, unnoted), DropNew},
		"an old pod that was forced away fails it": {hop(oldGone), NoteNew},
		"but not while it moves":                   {hop(oldGone, state(Moving)), Wait},
		"a lost replacement is tried again":        {hop(newGone, state(RolledBack)), NoteMove},
		"unless it had the trees":                  {hop(newGone, state(Done)), DropOld},
	} {
		if got := Next(c.view); got.Kind != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAStopoverGoesByItsFirstNodeIfNoOtherTakesThePod(t *testing.T) {
	if a := Next(hop(oldStopsOver, noRoom)); !a.Move.Back || a.Move.Next != "" {
		t.Errorf("%+v", a)
	}
	home := func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Old.Spec.NodeName = "alpha" }
	if a := Next(hop(oldStopsOver, home, noRoom, lastTry)); a.Kind != NoteMove || a.Move.Back {
		t.Errorf("from there: %+v", a)
	}
}

func TestNoPodIsGivenUpWhileItMayHaveTheTrees(t *testing.T) {
	all := []change{
		unfit, busy, nodeGone, lastTry, adopted, ordered, failed, noRoom, oldEnded, otherImage, opened, oldStopsOver, newStopsOver,
		later(time.Minute), later(time.Hour),
	}
	property.Check(t, func(t *rapid.T) {
		s := State(rapid.IntRange(int(Unknown), int(Split)).Draw(t, "state"))
		changes := append(rapid.SliceOf(rapid.SampledFrom(all)).Draw(t, "changes"), state(s))
		changes = append(changes, rapid.SampledFrom([]change{state(s), oldGone, newGone}).Draw(t, "gone"))
		v := hop(changes...)
		got := Next(v).Kind
		if slices.Contains([]Kind{DropOld, Handover, Finish, Continue}, got) && s != Done && (s != Split || v.New != nil) {
			t.Fatalf("%s in the state %d", got, s)
		}
		asked := v.New == nil || pods.Read[pods.Arrival](v.New, pods.ArrivalNote).Ordered
		if slices.Contains([]Kind{DropNew, Stay, NoteMove, Create, Release}, got) && s != NotBegun && s != RolledBack && (s != Unknown || asked) {
			t.Fatalf("%s in the state %d", got, s)
		}
	})
}

func TestEvictions(t *testing.T) {
	pod := func(wish string, role pods.Role, last pods.Outcome) *core.Pod {
		p := running("db-0", "beta", role)
		if last.Name, last.Evicted = p.Name, true; wish != "" {
			p.Labels[pods.LiveLabel] = wish
		}
		p.Annotations[pods.OutcomeNote] = pods.Text(last)
		return p
	}
	const again, gone = http.StatusTooManyRequests, http.StatusNotFound
	none, moved, stays := pods.Outcome{}, pods.Outcome{At: now}, pods.Outcome{At: now, Stays: "it is unfit"}
	live := &core.Namespace{ObjectMeta: meta.ObjectMeta{Labels: map[string]string{pods.LiveLabel: "true"}}}
	for name, c := range map[string]struct {
		Eviction
		code  int32
		begin bool
	}{
		"a pod without a label is evicted":   {Eviction{Pod: pod("", "", none)}, 0, false},
		"one with it moves":                  {Eviction{Pod: pod("true", "", none)}, again, true},
		"or with its namespace's":            {Eviction{Pod: pod("", "", none), Namespace: live}, again, true},
		"unless it opts out":                 {Eviction{Pod: pod("false", "", none), Namespace: live}, 0, false},
		"a mistyped label blocks":            {Eviction{Pod: pod("Only", "", none), Namespace: live}, again, false},
		"a dry run moves nothing":            {Eviction{Pod: pod("true", "", none), DryRun: true}, 0, false},
		"any pod that moves is kept":         {Eviction{Pod: pod("", pods.Leaving, none)}, again, false},
		"and its replacement":                {Eviction{Pod: pod("", pods.Arriving, none)}, again, false},
		"and a name between two hops":        {Eviction{Reserved: true}, again, false},
		"the drain's next try finds no pod":  {Eviction{Pod: pod("true", "", moved)}, gone, false},
		"a drain of its new node moves it":   {Eviction{Pod: pod("true", "", moved), Cordoned: true}, again, true},
		"as does a request for this one":     {Eviction{Pod: pod("true", "", moved), ByUID: true}, again, true},
		"and any, after a while":             {Eviction{Pod: pod("true", "", pods.Outcome{At: now.Add(-time.Hour)})}, again, true},
		"a pod that cannot move is evicted":  {Eviction{Pod: pod("true", "", stays)}, 0, false},
		"or blocks":                          {Eviction{Pod: pod("only", "", stays)}, again, false},
		"what a pod has left behind may go":  {Eviction{Pod: pod("only", pods.Left, none)}, 0, false},
		"the API server answers for nothing": {Eviction{}, 0, false},
	} {
		c.Now = now
		if got := Evict(c.Eviction); got.Code != c.code || got.Begin != c.begin {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
