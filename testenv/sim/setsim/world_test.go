package setsim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/moves"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

var (
	schedules = flag.Int("schedules", 400, "how many schedules to try")
	firstSeed = flag.Uint64("seed", 1, "the first one's seed")
)

var names = []string{"web", "app", "cache"}

// world is one schedule.
type world struct {
	*rand.Rand
	now     time.Time
	state   *record.State
	members []*member
	hosts   map[migration.Role]*host
	net     []message
	faults  int // per mille of the steps
	trace   []string
	broken  error

	sourceGone bool // it has rebooted, or was silent for long
}

// member is a workload and its migration, which has the same name.
type member struct {
	name   string
	id     migration.ID
	view   *moves.View
	parts  map[migration.Role]*part
	busy   map[string]bool // the driver's slots
	killed bool            // its tree on the target

	keepsFiles bool
	cold       bool
}

// message is a call, a proposal, an answer or an event that is under way. lost may be nil.
type message struct{ arrive, lost func() }

func TestWhateverGoesWrongAllOfASetMoveOrNone(t *testing.T) {
	ends := map[string]int{}
	for i := range uint64(*schedules) {
		w := newWorld(*firstSeed + i)
		end := w.run()
		if w.broken != nil {
			t.Fatalf("seed %d: %v\n%s", *firstSeed+i, w.broken, strings.Join(w.trace, "\n"))
		}
		ends[end]++
		if len(moves.Restarting(w.state, w.state.Migrations["web"])) > 0 {
			ends["mixed "+end]++
		}
	}
	t.Log(ends)
	for _, end := range []string{"commit", "abort", "reclaim", "parted", "crashed", "mixed commit", "mixed abort", "mixed reclaim"} {
		if ends[end] == 0 {
			t.Errorf("no schedule ended as %q", end)
		}
	}
}

func newWorld(seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1_000_000_000, 0).UTC(), state: record.New()}
	w.state.Format, w.faults = protocol.Current, []int{0, 5, 20, 60}[w.IntN(4)]
	w.hosts = map[migration.Role]*host{migration.Source: {name: "a"}, migration.Target: {name: "b"}}
	w.state.Hosts["a"], w.state.Hosts["b"] = record.Host{Name: "a"}, record.Host{Name: "b"}
	var all []record.Admit
	someCold := w.IntN(2) == 0
	for _, name := range names {
		spec := workload.Spec{Name: name}
		if w.IntN(3) == 0 {
			spec.Volumes = []workload.Volume{{Host: "/srv/" + name}}
		}
		w.state.Workloads[name] = record.Workload{Name: name, Spec: spec, Owner: "a", Epoch: 1, Life: record.Started}
		m := &member{name: name, id: migration.ID(name), parts: map[migration.Role]*part{migration.Source: {alive: true, runs: true}, migration.Target: {}}}
		m.keepsFiles = spec.KeepsFiles()
		m.cold = someCold && w.IntN(2) == 0
		var options workerapi.MoveOptions
		if m.cold {
			options.Mode = migration.Cold
		}
		w.members = append(w.members, m)
		all = append(all, record.Admit{
			Migration: m.id, Workload: name, Source: "a", Target: "b", Epoch: 1, SourceBoot: "0", TargetBoot: "0", Deadline: w.now.Add(10 * time.Minute),
			Options: options,
		})
	}
	w.newLeader()
	first := all[0]
	first.With = all[1:]
	w.broken = w.propose(first)
	return w
}

// run is a whole schedule, and returns how it has ended. Faults begin at a drawn phase, so that the late ones get theirs.
func (w *world) run() string {
	from := []migration.Phase{migration.Admitted, migration.Frozen, migration.Committed, migration.Committed}[w.IntN(4)]
	for steps, chaos := 0, 400; w.broken == nil && !w.ended(); steps++ {
		if steps == 50_000 {
			w.breaks("the migrations do not end")
		}
		if chaos > 0 && !w.state.Migrations["web"].Entered(from).IsZero() {
			if chaos--; w.IntN(1000) < w.faults {
				w.strike()
			}
		}
		w.step()
		w.check()
	}
	return w.checkEnd()
}

func (w *world) ended() bool {
	return !slices.ContainsFunc(w.members, func(m *member) bool { return !w.state.Migrations[m.id].Phase.Final() })
}

// step lets one thing happen.
func (w *world) step() {
	m := w.members[w.IntN(len(w.members))]
	switch n := w.IntN(20); {
	case n < 9 && len(w.net) > 0:
		w.take().arrive()
	case n < 14:
		w.work(m, w.role())
	case n < 18:
		w.drive(m)
	case n == 18:
		w.ask(m, w.role())
	default:
		w.now = w.now.Add(100 * time.Millisecond)
	}
}

func (w *world) role() migration.Role {
	return []migration.Role{migration.Source, migration.Target}[w.IntN(2)]
}

func (w *world) take() message {
	i := w.IntN(len(w.net))
	m := w.net[i]
	w.net = slices.Delete(w.net, i, i+1)
	return m
}

// strike lets something go wrong.
func (w *world) strike() {
	m, role := w.members[w.IntN(len(w.members))], w.role()
	switch n := w.IntN(16); {
	case n < 3 && len(w.net) > 0:
		if lost := w.take().lost; lost != nil {
			lost()
		}
	case n < 5 && len(w.net) > 0:
		w.net = append(w.net, w.net[w.IntN(len(w.net))])
	case n < 7:
		w.say("another coordinator leads")
		w.newLeader()
	case n < 11:
		w.kill(m)
	case n == 11:
		w.fail(m, role)
	case n == 12:
		at := w.state.Migrations[m.id]
		_ = w.propose(record.Step{Migration: m.id, From: at.Phase, Epoch: 1, Events: []migration.Event{migration.EvAbort}}) // it may be too late
	case n == 13:
		w.reboot(role)
	default:
		long := w.IntN(4) == 0
		w.hosts[role].silentUntil = w.now.Add(map[bool]time.Duration{false: time.Second, true: 40 * time.Second}[long])
		w.sourceGone = w.sourceGone || long && role == migration.Source
		w.say("the %s falls silent, for long: %t", role, long)
	}
}

// newLeader starts all drivers anew. What the old ones have sent may still arrive.
func (w *world) newLeader() {
	for _, m := range w.members {
		m.view, m.busy = &moves.View{}, map[string]bool{}
	}
}

// drive starts what a member's driver wants and has not started yet.
func (w *world) drive(m *member) {
	view, busy := m.view, m.busy
	view.Refresh(w.state, m.id, w.bootOf, w.now)
	for _, a := range moves.Next(*view) {
		if a.Do == moves.Wake || busy[a.Slot()] {
			continue
		}
		busy[a.Slot()], a.At = true, w.now
		if a.Do == moves.Record {
			free := func() { busy[a.Slot()] = false }
			w.net = append(w.net, message{func() { _ = w.propose(a.Change); free() }, free}) // the record refuses a stale one
			continue
		}
		answered := func(r reply) {
			busy[a.Slot()] = false
			view.Answered(a, a.Role, r.state, r.err, w.now)
		}
		lost := func() { answered(reply{err: errs.New(errs.Timeout, "no answer")}) }
		w.net = append(w.net, message{func() {
			if w.silent(a.Role) {
				lost()
				return
			}
			w.called(m, a, func(r reply) { w.net = append(w.net, message{func() { answered(r) }, lost}) })
		}, lost})
	}
}

func (w *world) bootOf(name string) string {
	if name == "a" {
		return strconv.Itoa(w.hosts[migration.Source].boot)
	}
	return strconv.Itoa(w.hosts[migration.Target].boot)
}

func (w *world) propose(c record.Change) error {
	cmd, err := record.NewCommand("", w.now, "sim", w.state.Level(), c)
	if err == nil {
		err = w.state.Apply(w.state.Index+1, cmd)
	}
	if step, is := c.(record.Step); is && err == nil {
		w.say("log: %s %v %s", step.Migration, step.Events, step.Reason)
	}
	return err
}

func (w *world) say(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) breaks(format string, args ...any) {
	if w.broken == nil {
		w.broken = fmt.Errorf(format, args...)
	}
}

// check holds the set to the rules of every instant.
func (w *world) check() {
	first := w.state.Migrations["web"]
	for _, m := range w.members {
		at, source, target := w.state.Migrations[m.id], m.parts[migration.Source], m.parts[migration.Target]
		switch {
		case source.runs && target.runs:
			w.breaks("%s runs twice", m.name)
		case safety.WritesKept(at.Verdict() == migration.Reclaim && target.promised, false) != nil:
			w.breaks("the rollback of %s discards what it has written", m.name)
		case at.Entered(migration.Frozen).IsZero() != first.Entered(migration.Frozen).IsZero():
			w.breaks("only one of web and %s may freeze", m.name)
		case at.Verdict() == migration.Commit && !target.wasHeld:
			w.breaks("the set has COMMIT, and %s was never held", m.name)
		case w.sourceGone && len(at.With) == 0:
		case at.Verdict() != first.Verdict():
			w.breaks("web has the verdict %q, and %s has %q", first.Verdict(), m.name, at.Verdict())
		case at.ProbationOver != first.ProbationOver:
			w.breaks("probation is over for only one of web and %s", m.name)
		}
	}
}

// checkEnd checks the end: all run on one host, unless they were killed there.
func (w *world) checkEnd() (end string) {
	end = string(w.state.Migrations["web"].Verdict())
	for _, m := range w.members {
		at, role := w.state.Migrations[m.id], migration.Source
		if at.Verdict() != w.state.Migrations["web"].Verdict() {
			end = "parted"
		}
		if end == "commit" && at.Crash.Code != "" {
			end = "crashed"
		}
		if w.state.Workloads[m.name].Owner == "b" {
			role = migration.Target
		}
		if excused := w.hosts[role].boot > 0 || role == migration.Target && (m.killed || at.Crash.Code != ""); !m.parts[role].runs && !excused {
			w.breaks("%s does not run on its owner, the %s", m.name, role)
		}
	}
	return end
}
