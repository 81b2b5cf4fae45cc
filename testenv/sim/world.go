package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// name is the workload's; there is one.
const name = "w"

// bounds of a schedule
const (
	maxChaos = 400  // steps while things go wrong
	maxCalm  = 4000 // steps until all must have ended
	tick     = 500 * time.Millisecond
)

var begin = time.Unix(1_000_000_000, 0).UTC()

// world is one schedule.
type world struct {
	choices
	cover   *Coverage
	tracing bool
	trace   []string

	now    time.Duration
	latest time.Time     // that any leader's clock has shown
	jumped bool          // a leader's clock has, since the last move began
	state  *record.State // the record as the log has it
	ids    int           // of commands, migrations, calls
	hosts  []*host
	lead   *leader
	old    []*leader // deposed, and not aware of it
	net    network
	inject injector
	check  checker
	mix    int // per mille, of a step in which not the oldest of what can happen does

	moves    int // migrations begun
	mostMove int
	options  workerapi.MoveOptions
	runnable []event

	protected bool   // the workload is; what follows is for that
	made      int    // restore points
	lines     []line // that trees have had
	line      int    // that of the workload now

	isUnit           bool             // the service is systemd's; what follows is for services
	policy           workload.Restart // of one that is not
	versions, newest int              // of its files
}

// basis is the record every schedule begins with: three hosts, of which a runs the workload.
var basis = func() *record.State {
	s := record.New()
	s.Format = protocol.Current
	for _, h := range []string{"a", "b", "c"} {
		s.Hosts[h] = record.Host{Name: h, Address: h + ":1"}
	}
	s.Workloads[name] = record.Workload{Name: name, Spec: spec(), Owner: "a", Epoch: 1, Life: record.Started}
	return s
}()

func spec() workload.Spec {
	return workload.Spec{Name: name, Kind: workload.Run, Command: []string{"sleep"}, Volumes: []workload.Volume{{Host: "/srv/db", Inside: "/data"}}}
}

// newWorld makes a world in which nothing has happened.
func newWorld(c choices, cover *Coverage, tracing bool) *world {
	w := &world{choices: c, cover: cover, tracing: tracing, state: basis.Clone()}
	w.net.w, w.inject.w, w.check = w, w, checker{w: w, held: map[migration.ID]bool{}, wrote: map[migration.ID]bool{}}
	for i, n := range []string{"a", "b", "c"} {
		h := &host{w: w, name: n, up: true, worker: true, ready: true, boot: 1, index: i}
		h.journal.h, h.follower.h = h, h
		w.hosts = append(w.hosts, h)
	}
	a := w.hosts[0]
	a.place = place{state: running, epoch: 1, boot: 1, keeper: true, tree: &tree{alive: true, filled: true, service: true}}
	a.armed = true
	a.disk = disk{files: true, safe: true}
	w.lead = w.newLeader(0)
	return w
}

// bySeed are the choices of a seed.
func bySeed(seed uint64, v variety) choices {
	return choices{variety: v, random: rand.NewPCG(seed, 0x9e3779b97f4a7c15), tape: make([]uint16, 0, 1024)}
}

// byTape are choices that were made before.
func byTape(tape []uint16, v variety) choices {
	return choices{variety: v, tape: tape, replay: true}
}

// run is a whole schedule: chaos, then all faults are fixed. It ends at the first rule that is broken.
func (w *world) run() error {
	if w.profile(); !w.services || w.cold || w.draw(2) == 1 {
		w.admit()
	}
	for range 1 + w.draw(maxChaos) {
		if w.check.broken != nil {
			return w.check.broken
		}
		w.chaos()
	}
	w.inject.fixAll()
	for range maxCalm {
		if w.check.broken != nil || w.check.settled() {
			break
		}
		w.progress()
	}
	if w.check.broken == nil {
		w.check.broken = w.check.atEnd()
	}
	if w.check.broken == nil && w.services {
		w.removeService()
	}
	return w.check.broken
}

// profile draws what kind of schedule this is.
func (w *world) profile() {
	w.inject.perOp = []int{0, 0, 5, 10, 20, 50}[w.draw(6)]
	w.inject.perStep = []int{0, 10, 25, 60, 120, 300}[w.draw(6)]
	w.mix = []int{0, 50, 300, 1000}[w.draw(4)]
	kind := w.draw(8)
	w.mostMove = 1 + kind%3
	switch {
	case w.services:
		w.serviceProfile()
	case kind >= 6:
		w.protection()
	case kind >= 3:
		wl := w.state.Workloads[name]
		wl.Spec.Volumes = append(slices.Clip(wl.Spec.Volumes), workload.Volume{Host: "/srv/nfs", Inside: "/shared", Shared: true})
		w.state.Workloads[name] = wl
	}
	for _, h := range w.hosts {
		h.lazy = w.draw(2) == 1
		h.skew = time.Duration(w.draw(3)) * 7 * time.Second
	}
	if w.chance(150) {
		w.options.SourceFinalState = migration.Stopped
	}
	if w.chance(200) {
		w.options.Deadline = 20 * time.Second
	}
	w.options = w.options.Resolved()
}

// chaos is one step in which something may go wrong.
func (w *world) chaos() {
	if w.moves < w.mostMove && w.state.Workloads[name].Migration == "" && w.draw(4) == 3 && (!w.services || w.draw(10) == 1) {
		w.admit()
	}
	if !w.chance(w.inject.perStep) {
		w.inject.comeBack(5)
		w.progress()
		return
	}
	if w.services && w.draw(2) == 1 {
		w.serviceTurn()
		return
	}
	if w.protected && w.draw(2) == 1 {
		w.inject.disaster()
		return
	}
	switch w.draw(5) {
	case 0:
		w.net.reorder()
	case 1, 2:
		w.inject.strike()
	case 3:
		w.inject.talk()
	default:
		w.inject.upset()
	}
}

// progress lets one thing happen: of those that can, any while there is chaos, else the oldest. When nothing can, time
// passes.
func (w *world) progress() {
	events := w.events()
	if len(events) == 0 {
		w.pass(tick)
		return
	}
	i := 0
	if w.chance(w.mix) {
		i = w.draw(len(events))
	}
	w.do(events[i])
}

// pass lets time pass, and those act who wait for a time.
func (w *world) pass(d time.Duration) {
	w.now += d
	for _, h := range w.hosts {
		w.heartbeat(h)
	}
	if w.calm {
		w.operatorResolves()
	}
	if w.protected {
		w.protect()
	}
	for _, h := range w.hosts {
		if h.unit.busy() && h.unit.scheduled && w.draw(2) == 0 {
			h.restartUnit()
		}
		h.takeUpAgain()
		h.findUnknown()
		w.askVerdicts(h)
	}
	w.lead.act()
}

// admit begins a migration of the workload if none is under way, to a host that is not its owner.
func (w *world) admit() {
	if w.moves >= w.mostMove {
		return
	}
	wl := w.state.Workloads[name]
	owner := w.hostOf(wl.Owner)
	target := w.hosts[(owner.index+1+w.draw(2))%3]
	if wl.Migration != "" || !target.up || !target.worker || !owner.up || !owner.worker || target.cut || owner.cut {
		return // the doctor refuses
	}
	if w.place(target).state != gone && w.place(target).state != "" && w.place(target).state != exited {
		return // so does Reserve
	}
	id := migration.ID("m" + strconv.Itoa(w.moves+1))
	boots := [2]string{w.lead.boot(owner.name), w.lead.boot(target.name)}
	err := w.apply(w.lead, record.Admit{
		Migration: id, Workload: name, Source: owner.name, Target: target.name, Epoch: wl.Epoch, SourceBoot: boots[0], TargetBoot: boots[1],
		Options: w.nextOptions(), Deadline: w.lead.clock().Add(w.deadline()),
	})
	if err != nil {
		return
	}
	w.moves++
	w.jumped = false
	if w.place(owner).whole() {
		w.check.excuse = "" // it lives
	}
	for _, h := range w.hosts {
		h.struck, h.fell = false, false
	}
	w.say("", "%s: move from %s to %s admitted at %s", id, owner.name, target.name, wl.Epoch)
	w.lead.act()
}

func (w *world) deadline() time.Duration {
	if w.options.Deadline > 0 {
		return w.options.Deadline
	}
	return 10 * time.Minute
}

func (w *world) place(h *host) *place { return &h.place }

func (w *world) hostOf(n string) *host {
	for _, h := range w.hosts {
		if h.name == n {
			return h
		}
	}
	return nil
}

// move is the newest migration.
func (w *world) move() (record.Migration, bool) {
	m, ok := w.state.Migrations[migration.ID("m"+strconv.Itoa(w.moves))]
	return m, ok
}

// say adds a line to the trace.
func (w *world) say(who, format string, args ...any) {
	if !w.tracing {
		return
	}
	line := fmt.Sprintf("%-9s %s", who, fmt.Sprintf(format, args...))
	for i := max(0, len(w.trace)-6); i < len(w.trace); i++ { // what is tried again and again is told once
		if strings.HasSuffix(w.trace[i], line) {
			return
		}
	}
	w.trace = append(w.trace, fmt.Sprintf("%8.1fs %s", w.now.Seconds(), line))
}

func (w *world) next() string {
	w.ids++
	return strconv.Itoa(w.ids)
}
