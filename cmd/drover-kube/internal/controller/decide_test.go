package controller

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
	"drover/testenv/testseed/property"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func running(name, node string, role pods.Role) *core.Pod {
	p := &core.Pod{ObjectMeta: meta.ObjectMeta{Name: name, UID: types.UID("uid-" + name), CreationTimestamp: meta.NewTime(now), Labels: map[string]string{}, Annotations: map[string]string{}}}
	p.Labels[pods.RoleLabel], p.Spec = string(role), core.PodSpec{NodeName: node, Containers: []core.Container{{Name: "main"}}}
	p.Status = core.PodStatus{
		Phase: core.PodRunning, PodIPs: []core.PodIP{{IP: "10.0.0.1"}},
		ContainerStatuses: []core.ContainerStatus{{Name: "main", State: core.ContainerState{Running: &core.ContainerStateRunning{StartedAt: meta.NewTime(now)}}}},
	}
	set(p, core.ContainersReady, core.ConditionTrue)
	return p
}

// decideHop returns a view of a pod and its replacement, which waits, after changes.
func decideHop(changes ...func(*View, *pods.Move, *pods.Arrival)) View {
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

func silent(d time.Duration) change {
	return func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Record = Record{Failing: d} }
}
func refused(d time.Duration) change {
	return func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Record = Record{Failing: d, Refused: d} }
}

func alone(v *View, m *pods.Move, _ *pods.Arrival)    { v.New, m.Next = nil, "" }
func newGone(v *View, _ *pods.Move, _ *pods.Arrival)  { v.New = nil }
func oldGone(v *View, _ *pods.Move, _ *pods.Arrival)  { v.Old = nil }
func unfit(v *View, _ *pods.Move, _ *pods.Arrival)    { v.Refusals = []pods.Refusal{{Why: "it is unfit"}} }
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

func set(p *core.Pod, kind core.PodConditionType, status core.ConditionStatus) {
	p.Status.Conditions = slices.Insert(p.Status.Conditions, 0, core.PodCondition{Type: kind, Status: status})
}

func opened(v *View, _ *pods.Move, _ *pods.Arrival) { set(v.New, pods.Gate, core.ConditionTrue) }
func withdrawn(v *View, _ *pods.Move, _ *pods.Arrival) {
	set(v.Old, "drover.dev/status-held", core.ConditionTrue)
}
func newUnready(v *View, _ *pods.Move, _ *pods.Arrival) {
	set(v.New, core.ContainersReady, core.ConditionFalse)
}
func wasUnready(_ *View, _ *pods.Move, a *pods.Arrival)    { a.Unready = true }
func paused(v *View, _ *pods.Move, _ *pods.Arrival)        { v.Record.Paused = true }
func anchored(v *View, _ *pods.Move, _ *pods.Arrival)      { v.Anchored = true }
func coming(v *View, _ *pods.Move, _ *pods.Arrival)        { v.Place.Coming = true }
func avoids(_ *View, _ *pods.Move, a *pods.Arrival)        { a.Avoids = true }
func back(_ *View, m *pods.Move, _ *pods.Arrival)          { m.Back = true }
func namespaceEnds(v *View, _ *pods.Move, _ *pods.Arrival) { v.NamespaceEnds = true }
func givenUp(_ *View, m *pods.Move, _ *pods.Arrival)       { m.GivenUp, m.Asked = true, now }
func oldShutsDown(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Old.DeletionTimestamp = new(meta.NewTime(now))
}
func owned(_ *View, _ *pods.Move, a *pods.Arrival) { a.Owned, a.At = true, now }

func ofJob(v *View, m *pods.Move, a *pods.Arrival) {
	m.Owners = []meta.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Controller: new(true)}}
	a.Owners, v.New.Annotations[pods.JoinsNote] = m.Owners, "job"
}

func warmsUp(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Old.Spec.Containers[0].StartupProbe = &core.Probe{}
}

func unschedulable(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.New.Spec.NodeName, v.New.Status.Conditions = "", []core.PodCondition{{Type: core.PodScheduled, Reason: core.PodReasonUnschedulable}}
}

func noSecret(v *View, _ *pods.Move, _ *pods.Arrival) {
	v.Place.Event = `MountVolume.SetUp failed for volume "tls" : secret "tls" not found`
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
		"a marked pod gets a replacement":          {decideHop(alone), Create},
		"one that is unfit stays":                  {decideHop(alone, unfit), Stay},
		"it waits for drover":                      {decideHop(alone, state(Unknown)), Wait},
		"but not for ever":                         {decideHop(alone, silent(2*time.Minute), later(2*time.Minute)), Stay},
		"the wait for its turn does not count":     {decideHop(alone, silent(time.Second), later(time.Hour)), Wait},
		"nor a silence before it was marked":       {decideHop(alone, silent(time.Hour), later(time.Second)), Wait},
		"a refused key ends the move sooner":       {decideHop(alone, refused(10*time.Second), later(time.Hour)), Stay},
		"but not at the first refusal":             {decideHop(alone, refused(0), later(time.Hour)), Wait},
		"a replacement waits longer for drover":    {decideHop(silent(4*time.Minute), later(4*time.Minute)), Wait},
		"and is then given up":                     {decideHop(silent(6*time.Minute), later(6*time.Minute)), NoteNew},
		"but not for its age alone":                {decideHop(silent(time.Second), later(time.Hour)), Wait},
		"a stopover is not given up":               {decideHop(oldStopsOver, alone, unfit), NoteMove},
		"unless its node is gone":                  {decideHop(oldStopsOver, alone, nodeGone), DropOld},
		"the pod learns of its replacement first":  {decideHop(unnoted), NoteMove},
		"seats are awaited":                        {decideHop(starting), Wait},
		"within a limit":                           {decideHop(starting, later(time.Hour)), NoteNew},
		"another image is refused":                 {decideHop(otherImage), NoteNew},
		"seated, it is adopted":                    {decideHop(), Adopt},
		"and then moved":                           {decideHop(ordered, adopted), Migrate},
		"a record that has lost it needs a person": {decideHop(ordered), AskPerson},
		"so does a pod that has moved in part":     {decideHop(state(Split)), AskPerson},
		"a pod leaves its Services when it pauses": {decideHop(state(Moving), paused), Withdraw},
		"and not before":                           {decideHop(state(Moving)), Wait},
		"but before its replacement enters them":   {decideHop(state(Released)), Withdraw},
		"it returns to them after a rollback":      {decideHop(withdrawn, state(RolledBack)), Reinstate},
		"or if nobody knows":                       {decideHop(withdrawn, ordered, state(Unknown)), Reinstate},
		"unless a Job would see it fail":           {decideHop(ofJob, withdrawn, ordered, state(Unknown)), Wait},
		"whose pod is held before it moves":        {decideHop(ofJob, ordered, adopted), Hold},
		"a replacement that runs is opened":        {decideHop(withdrawn, state(Released)), Open},
		"not if the pod was unready":               {decideHop(withdrawn, wasUnready, state(Released)), Wait},
		"until the kubelet knows that":             {decideHop(withdrawn, wasUnready, newUnready, state(Released)), Open},
		"it arrives when it is done":               {decideHop(withdrawn, opened, state(Done)), Arrive},
		"also if it was about to be given up":      {decideHop(withdrawn, opened, failed, state(Done)), Arrive},
		"then the old pod goes":                    {decideHop(ofJob, done), DropOld},
		"which is awaited":                         {decideHop(ofJob, done, oldLeft), Wait},
		"before the owner gets the new one":        {decideHop(ofJob, done, oldGone), Handover},
		"and has time to see it":                   {decideHop(ofJob, opened, done, oldGone, owned), Wait},
		"before it may create pods":                {decideHop(ofJob, opened, done, oldGone, owned, later(time.Minute)), Joined},
		"that ends the move":                       {decideHop(opened, done, oldGone), Finish},
		"or begins the next hop":                   {decideHop(newStopsOver, opened, done, oldGone), Continue},
		"a pod that warms up is awaited":           {decideHop(alone, warmsUp), Wait},
		"for some time":                            {decideHop(alone, warmsUp, later(time.Hour)), Stay},
		"so is a replacement's readiness":          {decideHop(newUnready), Wait},
		"but not a Secret that is gone":            {decideHop(starting, noSecret), NoteNew},
		"a node is awaited briefly":                {decideHop(unschedulable, later(time.Minute)), NoteNew},
		"and longer if one is coming":              {decideHop(unschedulable, coming, later(5*time.Minute)), Wait},
		"it is asked for without names of nodes":   {decideHop(noRoom, avoids), NoteMove},
		"no pod returns without its anchor":        {decideHop(back), NoteNew},
		"a namespace that ends gets its pods":      {decideHop(namespaceEnds, done), LetGo},
		"a stopover that is given up is evicted":   {decideHop(oldStopsOver, alone, givenUp), EvictOld},
		"only while a drain asks":                  {decideHop(oldStopsOver, alone, givenUp, later(time.Hour)), NoteMove},
		"and keeps its name until it has ended":    {decideHop(oldStopsOver, alone, oldShutsDown), Wait},
		"a Job learns of a stopover's end":         {decideHop(ofJob, oldStopsOver, alone, oldEnded), Report},
		"a rollback fails the attempt":             {decideHop(state(RolledBack)), NoteNew},
		"whose workloads go first":                 {decideHop(failed, adopted), Release},
		"unless their host does not answer":        {decideHop(failed, adopted, later(time.Minute)), NoteMove},
		"the last attempt ends the move":           {decideHop(failed, lastTry), Stay},
		"as does the lack of a node":               {decideHop(noRoom), Stay},
		"the failed replacement goes last":         {decideHop(failed, unnoted), DropNew},
		"an old pod that was forced away fails it": {decideHop(oldGone), NoteNew},
		"but not while it moves":                   {decideHop(oldGone, state(Moving)), Wait},
		"a lost replacement is tried again":        {decideHop(newGone, state(RolledBack)), NoteMove},
		"unless it had the trees":                  {decideHop(newGone, state(Done)), DropOld},
	} {
		if got := next(c.view); got.Kind != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAStopoverGoesByItsFirstNodeIfNoOtherTakesThePod(t *testing.T) {
	if a := next(decideHop(oldStopsOver, anchored, noRoom)); !a.Move.Back || a.Move.Next != "" {
		t.Errorf("%+v", a)
	}
	if a := next(decideHop(oldStopsOver, noRoom)); a.Move.Back {
		t.Errorf("without an anchor: %+v", a)
	}
	home := func(v *View, _ *pods.Move, _ *pods.Arrival) { v.Old.Spec.NodeName = "alpha" }
	if a := next(decideHop(oldStopsOver, anchored, home, noRoom, lastTry)); a.Kind != NoteMove || a.Move.Back {
		t.Errorf("from there: %+v", a)
	}
}

func TestNoPodIsGivenUpWhileItMayHaveTheTrees(t *testing.T) {
	all := []change{
		withdrawn, paused, anchored, back, givenUp, ofJob, wasUnready, warmsUp,
		unfit, nodeGone, lastTry, adopted, ordered, failed, noRoom, oldEnded, otherImage, opened, oldStopsOver, newStopsOver,
		later(time.Minute), later(time.Hour), silent(time.Hour), refused(time.Hour),
	}
	property.Check(t, func(t *rapid.T) {
		s := State(rapid.IntRange(int(Unknown), int(Split)).Draw(t, "state"))
		changes := append(rapid.SliceOf(rapid.SampledFrom(all)).Draw(t, "changes"), state(s))
		changes = append(changes, rapid.SampledFrom([]change{state(s), oldGone, newGone}).Draw(t, "gone"))
		v := decideHop(changes...)
		got := next(v).Kind
		if slices.Contains([]Kind{DropOld, Arrive, Handover, Finish, Continue}, got) && s != Done && (s != Split || v.New != nil) {
			t.Fatalf("%s in the state %d", got, s)
		}
		asked := v.New == nil || pods.Read[pods.Arrival](v.New, pods.ArrivalNote).Ordered
		if slices.Contains([]Kind{DropNew, EvictOld, Stay, NoteMove, Create, Release}, got) && s != NotBegun && s != RolledBack && (s != Unknown || asked) {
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
	stopover := func(wish string, m pods.Move) *core.Pod {
		p := pod(wish, pods.Leaving, pods.Outcome{})
		p.Annotations[pods.MoveNote] = pods.Text(m)
		return p
	}
	last := pods.Move{Stuck: true, GivenUp: true}
	stuck, hopeless, only := stopover("true", pods.Move{Stuck: true}), stopover("true", last), stopover("only", last)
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
		"and a name between two hops":        {Eviction{Stopover: stopover("true", pods.Move{})}, again, false},
		"and an anchor":                      {Eviction{Pod: pod("false", pods.Anchor, none)}, again, false},
		"a stuck stopover has left the node": {Eviction{Stopover: stuck}, gone, false},
		"on its own node it is tried again":  {Eviction{Stopover: stuck, Pod: stuck}, again, false},
		"and then evicted":                   {Eviction{Stopover: hopeless, Pod: hopeless}, 0, false},
		"unless it may only move":            {Eviction{Stopover: only, Pod: only}, again, false},
		"a move under its budget is awaited": {Eviction{Pod: pod("", "", none), Budget: "another moves"}, again, false},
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
		if got := evict(c.Eviction); got.Code != c.code || got.Begin != c.begin {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestARollbackKeepsANewVolumeWithSomebodyElsesFiles(t *testing.T) {
	for _, occupied := range []bool{false, true} {
		v := decideHop(state(RolledBack))
		v.Record.Occupied = occupied
		noted := next(v).Arrival.Failure

		// The old pod has forgotten the replacement by now.
		v = decideHop(state(RolledBack), unnoted, func(_ *View, _ *pods.Move, a *pods.Arrival) { a.Failure = noted })
		if got := next(v); got.Kind != DropNew || got.Occupied != occupied {
			t.Errorf("with occupied = %t, the step is %+v", occupied, got)
		}
	}
}
