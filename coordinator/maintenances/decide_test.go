package maintenances

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/protocol"
	"drover/testenv/testseed/property"
	workerapi "drover/worker/api"
)

// model is a real record with hosts and plans that do at once what a test says. A turn takes ten seconds. The first
// three hosts run the coordinators.
type model struct {
	t       interface{ Fatalf(string, ...any) }
	s       *record.State
	now     time.Time
	hosts   map[string]*machine
	answers map[string]Answer
	waits   []reason.Reason
	plansTo api.PlanState // how plans end; "" lets them run on
}

type machine struct {
	boots, down, runs, exit int  // down: for how many more turns
	stays, deaf             bool // its command does not reboot it; it gets no orders
	orders                  map[string]workerapi.CommandState
	staying                 []Down
}

func newModel(t interface{ Fatalf(string, ...any) }, hosts int, spec api.MaintenanceSpec) *model {
	w := &model{t: t, s: record.New(), now: time.Date(2026, 1, 3, 2, 0, 0, 0, time.UTC), hosts: map[string]*machine{}, plansTo: api.PlanDone}
	for i := range hosts {
		name := "h" + strconv.Itoa(i)
		w.s.Hosts[name], w.hosts[name] = record.Host{Name: name}, &machine{orders: map[string]workerapi.CommandState{}}
		spec.Hosts = append(spec.Hosts, name)
	}
	spec.Name, spec.Command, spec.Timeout, spec.AtOnce = "m", "reboot", 10*time.Minute, max(spec.AtOnce, 1)
	w.must(record.MaintenancePut{Spec: spec})
	return w
}

func (w *model) m() api.Maintenance { return w.s.Maintenances[len(w.s.Maintenances)-1] }

func (w *model) apply(change record.Change) error {
	c, err := record.NewCommand("", w.now, "ada", protocol.Current, change)
	if err != nil {
		return err
	}
	return w.s.Apply(w.s.Index+1, c)
}

func (w *model) must(change record.Change) {
	if err := w.apply(change); err != nil {
		w.t.Fatalf("%+v: %v", change, err)
	}
}

func (w *model) steer(how api.Steering) error {
	step, err := Steer(w.m(), how, w.now)
	if step != nil {
		w.must(*step)
	}
	return err
}

func (w *model) facts() Facts {
	f := Facts{Now: w.now, Hosts: map[string]Host{}, Plan: w.s.Plans[w.m().Plan], Answers: w.answers, Owners: map[string]string{"db": "away"}}
	f.Down = map[string][]Down{}
	for name, h := range w.s.Hosts {
		host := Host{Cordoned: h.Cordoned, CordonFor: h.CordonFor, InUse: w.s.InUse(name)}
		f.Down[name] = w.hosts[name].staying
		if w.hosts[name].down <= 0 {
			host.Boot, host.Heard = strconv.Itoa(w.hosts[name].boots), w.now
		}
		f.Hosts[name] = host
	}
	for _, name := range []string{"h0", "h1", "h2"} {
		f.Quorum = append(f.Quorum, Voter{name, w.hosts[name].down <= 0 && w.s.HostsOut()[name] == "", []string{name}})
	}
	return f
}

func (w *model) turn() {
	w.now = w.now.Add(10 * time.Second)
	for _, h := range w.hosts {
		h.down--
	}
	if !w.m().Ended.IsZero() {
		return
	}
	d := next(w.m(), w.facts())
	w.waits, w.answers = d.Waits, map[string]Answer{}
	if p := w.s.Plans[w.m().Plan]; d.CancelPlan {
		w.must(record.PlanState{Name: p.Spec.Name, From: p.State, To: api.PlanCancelled})
	} else if p.State == api.PlanRunning && w.plansTo != "" {
		items := []api.PlanResult{{PlanItem: api.PlanItem{Workload: "db"}, From: p.Spec.Drain, State: "moved"}}
		w.must(record.PlanState{Name: p.Spec.Name, From: p.State, To: w.plansTo, Items: items})
	}
	if d.Begin != nil {
		d.Step.Plan = &api.Plan{Spec: *d.Begin, State: api.PlanRunning}
	}
	if d.Step != nil {
		w.must(*d.Step)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Orders)) {
		w.deliver(name, d.Orders[name])
	}
}

func (w *model) deliver(name string, o workerapi.CommandOrder) {
	h := w.hosts[name]
	switch _, known := h.orders[o.ID]; {
	case h.down > 0 || h.deaf:
		return
	case known:
	case o.Withdraw:
		h.orders[o.ID] = workerapi.CommandState{Phase: workerapi.CommandWithdrawn}
	default:
		if why := w.facts().Quorum.Without(name) + w.s.InUse(name); why != "" {
			w.t.Fatalf("%s runs the command: %s", name, why)
		}
		h.orders[o.ID] = workerapi.CommandState{Phase: workerapi.CommandExited, Exit: h.exit}
		if h.runs++; h.exit == 0 && !h.stays {
			h.boots, h.down = h.boots+1, 6
		}
	}
	w.answers[name] = Answer{Order: o.ID, CommandState: h.orders[o.ID]}
}

func (w *model) until(what string, ok func() bool) {
	for i := 0; !ok(); i++ {
		if w.turn(); i > 10_000 {
			w.t.Fatalf("never %s: %+v, %+v", what, w.m(), w.waits)
		}
	}
}

func (w *model) reaches(i int, step api.HostStep) {
	w.until(string(step), func() bool { return w.m().Hosts[i].Step == step })
}

func (w *model) waitsFor(code string) {
	w.until(code, func() bool { return reason.Find(w.waits, code).Code != "" })
}

// stands checks each host's number of runs, with a c after it if it is cordoned.
func (w *model) stands(want string) {
	var got []string
	for _, h := range w.m().Hosts {
		got = append(got, strconv.Itoa(w.hosts[h.Name].runs)+map[bool]string{true: "c"}[w.s.Hosts[h.Name].Cordoned])
	}
	if fmt.Sprint(got) != "["+want+"]" {
		w.t.Fatalf("the hosts stand %v, want %s: %+v", got, want, w.m())
	}
}

// ends checks the end, and the code of the first host's trouble.
func (w *model) ends(state api.PlanState, code, hosts string) {
	w.until("ends", func() bool { return !w.m().Ended.IsZero() })
	if m := w.m(); m.State != state || m.Hosts[0].Why.Code != code {
		w.t.Fatalf("want %s and %q: %+v", state, code, m)
	}
	w.stands(hosts)
}

func TestWavesKeepTheMajorityAndTheNextOneIsCordonedAhead(t *testing.T) {
	w := newModel(t, 7, api.MaintenanceSpec{AtOnce: 2})
	w.must(record.HostCordon{Name: "h6", On: true})
	forecast := Forecast(w.m(), w.facts().Quorum, Staying{})
	w.waitsFor(reason.WaitsForPlan)
	w.stands("0c 0 0 0c 0 0 0c")
	w.reaches(0, api.StepRebooting)
	w.stands("1c 0c 0 1c 0c 0 0c")
	for _, change := range []record.Change{record.HostCordon{Name: "h0"}, record.MaintenancePut{Spec: api.MaintenanceSpec{Hosts: []string{"h5"}}}} {
		if w.apply(change) == nil {
			t.Errorf("%+v was taken meanwhile", change)
		}
	}
	w.ends(api.PlanDone, "", "1 1 1 1 1 1 1c")
	for i, wave := range []int{1, 2, 3, 1, 2, 3, 4} {
		if w.m().Hosts[i].Wave != wave || forecast.Hosts[i].Wave != wave {
			t.Errorf("%+v, forecast %+v, want wave %d", w.m().Hosts[i], forecast.Hosts[i], wave)
		}
	}
}

func TestNoCoordinatorGoesDownWhileAnotherIs(t *testing.T) {
	for _, step := range []api.HostStep{api.StepWaiting, api.StepDraining, api.StepRunning} {
		w := newModel(t, 3, api.MaintenanceSpec{})
		w.reaches(0, step)
		w.hosts["h2"].down = 30
		w.waitsFor(reason.WaitsForMajority)
		w.ends(api.PlanDone, "", "1 1 1")
	}
}

func TestAFailedCommandRunsAgainOnlyIfSomebodySaysSo(t *testing.T) {
	w := newModel(t, 4, api.MaintenanceSpec{})
	w.hosts["h0"].exit = 100
	w.ends(api.PlanFailed, reason.CommandFailed, "1c 0 0 0")
	if w.steer(api.SteerResume) == nil {
		t.Error("it was resumed")
	}
	w.steer(api.SteerAgain)
	w.ends(api.PlanFailed, reason.CommandFailed, "2c 0 0 0")
	w.steer(api.SteerSkip)
	w.ends(api.PlanDone, reason.CommandFailed, "2c 1 1 1")
}

func TestAgainSparesAHostThatWasOnlyLate(t *testing.T) {
	w := newModel(t, 7, api.MaintenanceSpec{AtOnce: 2})
	w.hosts["h0"].exit, w.hosts["h3"].stays = 100, true
	w.ends(api.PlanFailed, reason.CommandFailed, "1c 0 0 1c 0 0 0")
	w.hosts["h0"].exit, w.hosts["h3"].boots = 0, 1
	w.steer(api.SteerAgain)
	w.ends(api.PlanDone, "", "2 1 1 1 1 1 1")
}

func TestAHostStaysCordonedIfItsSecondOrderIsWithdrawn(t *testing.T) {
	w := newModel(t, 4, api.MaintenanceSpec{})
	w.hosts["h0"].exit = 100
	w.ends(api.PlanFailed, reason.CommandFailed, "1c 0 0 0")
	w.steer(api.SteerAgain)
	w.reaches(0, api.StepRunning)
	w.steer(api.SteerCancel)
	w.until("ends", func() bool { return !w.m().Ended.IsZero() })
	w.stands("1c 0 0 0")
}

func TestANewMaintenanceTakesOverFromOneThatFailed(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{})
	w.hosts["h0"].exit = 127
	w.ends(api.PlanFailed, reason.CommandFailed, "1c 0 0")
	spec := w.m().Spec
	spec.Name, w.hosts["h0"].exit = "mended", 0
	w.must(record.MaintenancePut{Spec: spec})
	if w.ends(api.PlanDone, "", "2 1 1"); w.s.Maintenances[0].State != api.PlanCancelled {
		t.Errorf("the first is %s", w.s.Maintenances[0].State)
	}
}

func TestAHostThatComesBackLateGoesOnWithoutASecondRun(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{})
	w.hosts["h0"].stays = true
	w.waitsFor(reason.WaitsForHost)
	w.ends(api.PlanFailed, reason.HostNotBack, "1c 0 0")
	w.hosts["h0"].boots++
	w.steer(api.SteerResume)
	w.ends(api.PlanDone, "", "1 1 1")
}

func TestFailedPlansStopItAndAreTriedAgain(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{Return: true})
	w.plansTo = api.PlanFailed
	w.ends(api.PlanFailed, reason.DrainFailed, "0c 0 0")
	w.plansTo = api.PlanDone
	w.steer(api.SteerResume)
	w.reaches(0, api.StepBack)
	w.plansTo = api.PlanFailed
	w.ends(api.PlanFailed, reason.ReturnFailed, "1 0 0")
	w.plansTo = api.PlanDone
	w.steer(api.SteerResume)
	w.ends(api.PlanDone, "", "1 1 1")
}

func TestAPlanThatIsDoneDoesNotProveAHostEmpty(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{})
	add := record.WorkloadAdd{Owner: "h0"}
	add.Spec.Name = "db"
	w.must(add)
	w.ends(api.PlanFailed, reason.DrainFailed, "0c 0 0")
	w.steer(api.SteerCancel)
	w.ends(api.PlanCancelled, reason.DrainFailed, "0 0 0")
}

func TestPauseAndCancelSeeABegunCommandThroughAndBeginNone(t *testing.T) {
	w := newModel(t, 4, api.MaintenanceSpec{})
	w.reaches(0, api.StepRebooting)
	w.steer(api.SteerPause)
	w.waitsFor(reason.PlanPaused)
	w.stands("1 0 0 0")
	w.steer(api.SteerResume)
	w.reaches(1, api.StepRunning)
	w.steer(api.SteerCancel)
	w.ends(api.PlanCancelled, "", "1 0 0 0")

	w = newModel(t, 3, api.MaintenanceSpec{})
	w.hosts["h0"].stays = true
	w.reaches(0, api.StepRebooting)
	w.steer(api.SteerCancel)
	w.ends(api.PlanCancelled, reason.HostSkipped, "1c 0 0")
}

func TestAWindowEndsWithoutCordonsAndTheNextOneGoesOn(t *testing.T) {
	for _, plansTo := range []api.PlanState{"", api.PlanDone} {
		w := newModel(t, 3, api.MaintenanceSpec{Window: "03:00-03:05 Europe/Paris"})
		w.plansTo = plansTo
		w.waitsFor(reason.WaitsToStart)
		w.stands(map[api.PlanState]string{"": "0 0 0", api.PlanDone: "1 1 0"}[plansTo])
		if want := time.Date(2026, 1, 4, 2, 0, 0, 0, time.UTC); !w.waits[0].Until.Equal(want) {
			t.Errorf("it waits until %s", w.waits[0].Until)
		}
		w.now, w.plansTo = w.waits[0].Until, api.PlanDone
		w.ends(api.PlanDone, "", "1 1 1")
	}
}

func TestAWindowsEndDoesNotCancelADrainMidway(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{Window: "03:00-03:05 Europe/Paris"})
	w.plansTo = ""
	w.waitsFor(reason.WaitsForPlan)
	f := w.facts()
	f.Now = f.Now.Add(time.Hour)
	for _, midway := range []bool{true, false} {
		f.Midway = midway
		if d := next(w.m(), f); d.CancelPlan == midway {
			t.Errorf("midway is %v, and it decides %+v", midway, d)
		}
	}
}

func TestWhateverHappensEachHostRunsTheCommandOnce(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := newModel(t, 6, api.MaintenanceSpec{AtOnce: rapid.IntRange(1, 6).Draw(t, "by"), Return: rapid.Bool().Draw(t, "return")})
		for _, event := range rapid.SliceOfN(rapid.IntRange(0, 6*12-1), 40, 150).Draw(t, "events") {
			switch h := w.hosts["h"+strconv.Itoa(event%6)]; event / 6 {
			case 0, 1, 2:
				w.steer(api.SteerResume)
			case 3:
				w.answers = nil // another leader
			case 4:
				w.steer(api.SteerPause)
			case 5:
				h.deaf = !h.deaf
			case 6:
				h.down = 5
			case 7:
				w.now = w.now.Add(6 * time.Minute)
			}
			w.turn()
		}
		for _, h := range w.hosts {
			h.deaf = false
		}
		w.until("done", func() bool { w.steer(api.SteerResume); return w.m().State == api.PlanDone })
		w.stands("1 1 1 1 1 1")
	})
}

func TestAFailedDrainNamesAWorkloadThatLives(t *testing.T) {
	d := newDecider(api.Maintenance{Plan: "p"}, Facts{Plan: api.Plan{State: api.PlanFailed, Items: []api.PlanResult{
		{State: "skipped", Reasons: []reason.Reason{{Code: reason.WorkloadExited}}},
		{State: "skipped", PlanItem: api.PlanItem{Workload: "db"}, Reason: "no room"},
	}}})
	if got := d.planTrouble(); got != "db did not move: no room (plan p)" {
		t.Error(got)
	}
}

func TestAHostWhoseWorkloadDoesNotStartInTimeFails(t *testing.T) {
	w := newModel(t, 3, api.MaintenanceSpec{Return: true})
	w.hosts["h0"].staying = []Down{{Why: reason.Reason{Text: "db has not started again"}}}
	w.waitsFor(reason.WaitsForRestart)
	w.ends(api.PlanFailed, reason.StartFailed, "1 0 0")
	w.steer(api.SteerSkip)
	w.ends(api.PlanDone, reason.StartFailed, "1 1 1")
}

func TestAWaveTakesNoMoreMembersDownThanTheirGroupAllows(t *testing.T) {
	w := newModel(t, 6, api.MaintenanceSpec{AtOnce: 6})
	f := w.facts()
	f.Quorum = nil
	f.Staying = Staying{Limit: map[string]int{"db": 2}, On: map[string]map[string]int{}}
	for host, members := range []int{3, 1, 1, 1, 1, 1} {
		f.Staying.On["h"+strconv.Itoa(host)] = map[string]int{"db": members}
	}
	for i, h := range Forecast(w.m(), f.Quorum, f.Staying).Hosts {
		if want := []int{1, 2, 2, 3, 3, 4}[i]; h.Wave != want {
			t.Errorf("%s is in wave %d, not %d", h.Name, h.Wave, want)
		}
	}
	f.Staying.Elsewhere = map[string]int{"db": 2}
	if d := next(w.m(), f); d.Step != nil || d.Waits[0].Code != reason.WaitsForGroup {
		t.Errorf("while another maintenance has two down: %+v", d)
	}
}
