package leasesim

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/lease"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	"drover/internal/protocol"
)

var (
	schedules = flag.Int("schedules", 150, "how many schedules to run")
	firstSeed = flag.Uint64("seed", 1, "the first one's seed")
)

const (
	name = "db"
	step = 50 * time.Millisecond
)

var lengths = []time.Duration{2 * time.Second, 4 * time.Second, 15 * time.Second}

func TestNeverTwoCopiesAndNoneLost(t *testing.T) {
	runAll(t, *schedules, []workload.Spec{{Name: name}}, nil, "frozen", "thawed", "released", "recovered", "verdict refused",
		"denied while revoked", "watchdog fires", "deposed leader is asked", "renewed by promises", "promise refused", "still promised",
		"recovered with the guarantors' word", "recovered while the guarantors change")
}

// runAll runs n schedules, with the specs in turn. more are faults beyond the usual ones. Each fault, and each situation
// in want, must have occurred.
func runAll(t *testing.T, n int, specs []workload.Spec, more []fault, want ...string) {
	t.Helper()
	tried, all := map[string]int{}, slices.Concat(faults, more, more) // those are twice as likely
	for seed := *firstSeed; seed < *firstSeed+uint64(n); seed++ {
		w := newWorld(t, seed, specs[seed%uint64(len(specs))], all, tried)
		if err := w.run(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.trace, "\n"))
		}
	}
	for _, f := range slices.Concat(faults, more) {
		want = append(want, f.name)
	}
	for _, what := range want {
		if t.Logf("%7d  %s", tried[what], what); tried[what] == 0 {
			t.Errorf("never tried: %s", what)
		}
	}
}

// world is one schedule. now is the true time, which nobody in it can read.
type world struct {
	*rand.Rand
	now     time.Duration
	length  time.Duration // of the first lease: the scale of all faults
	calm    bool
	due     map[time.Duration][]func()
	record  *record.State
	wall    time.Time // stamps the record's entries
	terms   [3]uint64 // of the voters
	leaders []*leader // the last one is the true one
	hosts   []*host
	trace   []string
	tried   map[string]int
	faults  []fault
	spec    workload.Spec
	ends    int64 // of trees so far

	outage     time.Duration // until then no coordinator runs
	pointHosts []string      // that the leader wants as guarantors, apart from the owner
	broken     error         // a rule that an event has broken
}

func newWorld(t *testing.T, seed uint64, spec workload.Spec, faults []fault, tried map[string]int) *world {
	t.Helper()
	w := &world{Rand: rand.New(rand.NewPCG(seed, 1)), due: map[time.Duration][]func(){}, record: record.New(), tried: tried}
	w.spec, w.faults = spec, faults
	w.record.Format, w.wall, w.length = 3, time.Unix(1e9, 0), lengths[w.IntN(len(lengths))]
	if w.isService() || w.IntN(4) > 0 {
		w.record.Format = protocol.Current
		w.drawPointHosts()
	}
	for _, called := range []string{"alpha", "beta", "gamma"} {
		w.record.Hosts[called] = record.Host{Name: called}
		h := &host{w: w, name: called, rate: w.rate(), watchdog: time.Duration(w.IntN(2)) * 3 * time.Second}
		h.restartWorker()
		w.hosts = append(w.hosts, h)
	}
	w.elect()
	w.hosts[0].start(1)
	if err := errors.Join(
		w.apply(record.WorkloadAdd{Spec: spec, Owner: "alpha"}),
		w.apply(record.WorkloadStarted{Name: name, Epoch: 1}),
		w.protect(w.length),
	); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) run() error {
	for end := 10 * w.length; w.now < end+3*w.length+20*time.Second; w.now += step {
		switch {
		case w.now == end:
			w.calm = true
			if err := w.protect(w.length); err != nil {
				return err
			}
		case !w.calm && w.IntN(int(w.length/step)) == 0:
			w.strike()
		case w.calm && w.now%time.Second == 0:
			w.tend()
		}
		if err := w.step(); err != nil {
			return err
		}
	}
	if l := w.workload().Lease; !w.owner().heard() || l == nil || !l.Confirmed {
		return fmt.Errorf("all is repaired, and it does not run under a lease: %s at %s, its host has it %s at %s",
			w.workload().Life, w.workload().Epoch, w.owner().tree.State, w.owner().tree.Epoch)
	}
	return nil
}

// step lets everybody act at the present time, and checks the rules.
func (w *world) step() error {
	for _, h := range w.hosts {
		h.tick()
	}
	for _, l := range w.leaders {
		l.tick()
	}
	for len(w.due[w.now]) > 0 {
		first := w.due[w.now][0]
		w.due[w.now] = w.due[w.now][1:]
		first()
	}
	delete(w.due, w.now)
	return cmp.Or(w.broken, w.check())
}

// check holds if only the owner's copy is heard, and only that runs on hosts that can freeze theirs.
func (w *world) check() error {
	for _, h := range w.hosts {
		if h.heard() || h.runs() && w.now >= h.excused {
			if err := safety.OwnerRuns([]safety.Copy{{Host: h.name, Runs: true}}, w.workload().Owner); err != nil {
				return err
			}
		}
	}
	return w.checkStarts()
}

func (w *world) workload() record.Workload { return w.record.Workloads[name] }
func (w *world) leader() *leader           { return w.leaders[len(w.leaders)-1] }

func (w *world) owner() *host { return w.host(w.workload().Owner) }

func (w *world) host(name string) *host {
	for _, h := range w.hosts[1:] {
		if h.name == name {
			return h
		}
	}
	return w.hosts[0]
}

func (w *world) protect(length time.Duration) error {
	return w.apply(record.WorkloadProtect{Name: name, Protection: &api.Protection{Every: time.Second, Copies: 1, Lease: length}})
}

// apply appends a change to the log in the present term, whoever proposed it: that one may have been elected again.
func (w *world) apply(change record.Change) error {
	c, err := record.NewCommand("", w.wall.Add(w.now), "", w.record.Format, change)
	if err != nil {
		return err
	}
	c.Term = w.leader().term
	err = w.record.Apply(w.record.Index+1, c)
	w.leader().sees = w.workload()
	return err
}

func (w *world) note(who, what string) {
	w.tried[what]++
	w.trace = append(w.trace, fmt.Sprintf("%8s %s: %s", w.now, who, what))
}

// rate draws the speed of a clock, in thousandths.
func (w *world) rate() int { return []int{991, 1000, 1009}[w.IntN(3)] }

// upTo draws a number of whole steps.
func (w *world) upTo(most time.Duration) time.Duration {
	return time.Duration(w.IntN(int(most/step)+1)) * step
}

// later calls f at once, mostly; one time in so many it takes long.
func (w *world) later(oneIn int, f func()) {
	var d time.Duration
	if !w.calm && w.IntN(oneIn) == 0 {
		d = w.upTo(2 * w.length)
	}
	w.after(d, f)
}

func (w *world) after(d time.Duration, f func()) { w.due[w.now+d] = append(w.due[w.now+d], f) }

func (w *world) strike() {
	f, h := w.faults[w.IntN(len(w.faults))], w.owner()
	if w.IntN(5) == 0 {
		h = w.hosts[w.IntN(len(w.hosts))]
	}
	w.note(h.name, f.name)
	if f.do(w, h, w.now+w.upTo(3*w.length)); w.IntN(3) == 0 {
		w.strike()
	}
}

type fault struct {
	name string
	do   func(w *world, h *host, until time.Duration)
}

var faults = []fault{
	{"cut", func(_ *world, h *host, until time.Duration) { h.cut = until }},
	{"cut that heals at the verdict", func(w *world, h *host, _ time.Duration) {
		h.cut = w.now + w.length + 2*h.watchdog + w.upTo(time.Second) - 5*step
	}},
	{"power cut", func(_ *world, h *host, until time.Duration) { h.reset(until) }},
	{"suspend", func(_ *world, h *host, until time.Duration) { h.asleep = until }},
	{"worker hangs", func(_ *world, h *host, until time.Duration) { h.worker = until }},
	{"keeper hangs", func(_ *world, h *host, until time.Duration) { h.keeper = until }},
	{"worker and keeper hang", func(_ *world, h *host, until time.Duration) { h.worker, h.keeper = until, until }},
	{"guard hangs", func(_ *world, h *host, until time.Duration) { h.guard = until }},
	{"all hang, the guard last", func(w *world, h *host, until time.Duration) {
		h.worker, h.keeper = until, until
		w.after(w.upTo(w.length), func() { h.guard = until })
	}},
	{"worker restarts", func(_ *world, h *host, _ time.Duration) { h.restartWorker() }},
	{"cut from the coordinators", func(_ *world, h *host, until time.Duration) { h.noCoordinators = until }},
	{"outage of the coordinators", func(w *world, _ *host, until time.Duration) { w.stopCoordinators(until) }},
	{"other point hosts", func(w *world, _ *host, _ time.Duration) { w.drawPointHosts() }},
	{"other point hosts, and a cut from the coordinators", func(w *world, h *host, until time.Duration) {
		w.drawPointHosts()
		w.after(w.upTo(2*lease.RenewEvery(w.length)), func() { h.noCoordinators = until + w.length })
	}},
	{"cut from the coordinators, and the others restart", func(w *world, h *host, until time.Duration) {
		h.noCoordinators = until + w.length
		for _, other := range w.hosts {
			if other != h {
				w.after(w.upTo(3*w.length), other.restartWorker)
			}
		}
	}},
	{"election", func(w *world, _ *host, _ time.Duration) { w.elect() }},
	{"host is left with the deposed leader", func(w *world, h *host, until time.Duration) {
		h.stale, h.staleUntil = w.leader(), until
		w.elect()
	}},
	{"leader's clock stops", func(w *world, _ *host, until time.Duration) { w.leader().asleep = until }},
	{"wall clock jumps", func(w *world, _ *host, _ time.Duration) { w.wall = w.wall.Add(w.upTo(2*time.Hour) - time.Hour) }},
	{"other length", func(w *world, _ *host, _ time.Duration) { _ = w.protect(lengths[w.IntN(len(lengths))]) }},
	{"auto is switched off and on", func(w *world, _ *host, _ time.Duration) {
		_ = w.protect(0)
		w.later(1, func() { _ = w.protect(w.length) })
	}},
}
