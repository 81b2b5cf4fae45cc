package engine_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/criu"
	"drover/engine/image"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/testenv/testwait"
)

// The waiter's timeouts are 4 s long. A freeze begins when most of that has passed, so one that starts over ends
// seconds later than a sleep until the same time.
const (
	waiterTimeout = 4 * time.Second
	freezeAfter   = 2500 * time.Millisecond
	lateAfter     = 2 * time.Second
)

// ways are the ways to freeze a tree. Each calls signal once, and most while the tree does not run.
var ways = map[string]func(*waiting){
	"restore point": func(w *waiting) {
		w.finish(w.dump(engine.DumpRequest{Lazy: true, FinalState: migration.Running, Options: engine.Options{ClosedTCP: true}}, w.signal))
	},
	"points in a row": func(w *waiting) {
		for signal := w.signal; !w.timedOut(); signal = func() {} {
			w.finish(w.dump(engine.DumpRequest{Lazy: true, FinalState: migration.Running, Options: engine.Options{ClosedTCP: true}}, signal))
			w.beforeLong()
		}
	},
	"checkpoint": func(w *waiting) { w.finish(w.dump(engine.DumpRequest{FinalState: migration.Running}, w.signal)) },
	"rollback":   func(w *waiting) { must(w, w.dump(engine.DumpRequest{Lazy: true}, w.signal).Abort(w.Context())) },
	"rollback without the keeper": func(w *waiting) {
		h := w.dump(engine.DumpRequest{Lazy: true}, w.signal)
		must(w, unix.Kill(proc.Status(w.tree.Pid).Int("TracerPid"), unix.SIGKILL))
		<-h.Lost()
		must(w, w.e.Undo(w.tree, w.images.Name()))
	},
	"stopped, then continued": func(w *waiting) {
		w.finish(w.dump(engine.DumpRequest{FinalState: migration.Stopped}, func() {}))
		eventually(w, "the tree has stopped", func() bool { return !slices.ContainsFunc(w.pids(), func(pid int) bool { return !stopped(pid) }) })
		w.mayStartOver = true
		w.tree.Lock = criu.LockName(w.images.Name())
		must(w, w.e.Continue(w.Context(), w.tree, nil))
		eventually(w, "all wait again", func() bool { w.read(); return w.asleep() })
		w.signal()
	},
	"undumpable lazily":  func(w *waiting) { w.failToDump(true) },
	"undumpable in full": func(w *waiting) { w.failToDump(false) },
	"move with signals on the source": func(w *waiting) {
		w.finish(w.move(engine.DumpRequest{AtFreeze: w.signalLate}))
	},
	"point, then move with signals on the target": func(w *waiting) {
		w.finish(w.dump(engine.DumpRequest{FinalState: migration.Running}, func() {}))
		h := w.move(engine.DumpRequest{})
		w.signal()
		w.finish(h)
	},
	"pulses of the freezer": func(w *waiting) {
		freeze := calls.NewResumer(startInjector, w.log).Watching()
		defer freeze.Close()
		for signal := w.signal; !w.timedOut(); signal = func() {} {
			freeze.Begin()
			must(w, freezer.Hold(w.tree.Cgroup))
			signal()
			must(w, freeze.Thaw(calls.Resumption{Cgroup: w.tree.Cgroup, Pids: w.pids()}))
			w.beforeLong()
		}
	},
	"injection": func(w *waiting) {
		tracker := newWP(w.tree)
		_, err := tracker.Round(w.Context(), received{}.take)
		must(w, err)
		must(w, tracker.Close())
		w.signal()
	},
}

// waysWithHiddenTasks are those in which CRIU does not see the plain threads and forks.
var waysWithHiddenTasks = map[string]func(*waiting){
	"points with hidden tasks": func(w *waiting) {
		for signal := w.signal; !w.timedOut(); signal = func() {} {
			w.finish(w.dumpHiding(engine.DumpRequest{FinalState: migration.Running, Options: engine.Options{ClosedTCP: true}}, signal))
			w.beforeLong()
		}
	},
	"rollback with hidden tasks": func(w *waiting) { must(w, w.dumpHiding(engine.DumpRequest{}, w.signal).Abort(w.Context())) },
	"clones with signals on the source": func(w *waiting) {
		w.finish(w.clone(engine.DumpRequest{AtFreeze: w.signalLate}))
	},
	"clones with signals on the target": func(w *waiting) {
		h := w.clone(engine.DumpRequest{})
		w.signal()
		w.finish(h)
	},
}

// A blocking call ends as it does in a tree that nobody freezes: with the same result, after the same handlers, and
// at the same time.
func TestNoSystemCallNoticesAFreeze(t *testing.T) { noCallNotices(t, ways) }

func TestNoSystemCallNoticesThatItsTaskIsHiddenOrCloned(t *testing.T) {
	noCallNotices(t, waysWithHiddenTasks)
}

func TestAConnectThatIsAnsweredDuringAMoveSucceeds(t *testing.T) {
	const program = `
import signal, socket, sys
s = socket.socket()
print("connects", flush=True)
print("errno", s.connect_ex(("127.0.0.1", int(sys.argv[1]))), flush=True)
signal.pause()
`
	onHost(t, func() {
		listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		must(t, err)
		defer listener.Close()
		must(t, osfile.Control(listener, func(fd int) error { return unix.Listen(fd, 0) }))
		first, err := net.Dial("tcp4", listener.Addr().String()) // it fills the backlog
		must(t, err)
		defer first.Close()
		v := startOutside(t, "python3", "-c", program, fmt.Sprint(listener.Addr().(*net.TCPAddr).Port))
		pid := v.tree.Pid
		eventually(t, "it waits in connect", func() bool {
			return slices.Contains(v.reports(t), "connects") && proc.InCall(pid, pid, unix.SYS_CONNECT)
		})

		must(t, unix.Kill(pid, unix.SIGSTOP)) // this stretches the time between a freeze and its fence
		eventually(t, "it has stopped", func() bool { return stopped(pid) })
		must(t, listener.SetDeadline(time.Now().Add(testwait.Limit)))
		for range 2 {
			c, err := listener.Accept()
			must(t, err)
			defer c.Close()
		}

		w := &waiting{T: t, outside: v, e: criu.New(criu.Config{Injector: startInjector})}
		options := engine.Options{TCPEstablished: true}
		w.finish(w.dump(engine.DumpRequest{Options: options}, func() {}))
		eventually(t, "the tree is gone", func() bool { return unix.Kill(pid, 0) != nil })
		h, err := w.e.Restore(t.Context(), engine.RestoreRequest{Images: w.images, Cgroup: v.tree.Cgroup, Options: options})
		must(t, err)
		w.finish(h)
		must(t, unix.Kill(pid, unix.SIGCONT))
		eventually(t, "connect has returned", func() bool { return len(v.reports(t)) > 1 })
		if got := v.reports(t)[1]; got != "errno 0" {
			t.Errorf("connect has ended with %s", got)
		}
	})
}

func noCallNotices(t *testing.T, ways map[string]func(*waiting)) {
	t.Helper()
	onHost(t, func() {
		unfrozen := startWaiting(t, "").outcomes((*waiting).signal)
		for name, want := range map[string]string{
			"pause/signal/later":       "result=-1,errno=4,handled=1,at-the-end=0",
			"read/restarting/later":    "result=1,errno=0,handled=1,at-the-end=1",
			"epoll_wait/timeout/first": "result=0,errno=0,handled=0,at-the-end=0",
		} {
			if unfrozen[name] != want {
				t.Fatalf("without a freeze, %s ends with %s, not %s", name, unfrozen[name], want)
			}
		}
		t.Logf("%d waiters, %d ways", len(unfrozen), len(ways))
		for way, freeze := range ways {
			t.Run(way, func(t *testing.T) {
				t.Parallel()
				got := startWaiting(t, strings.Fields(way)[0]).outcomes(freeze)
				for _, name := range slices.Sorted(maps.Keys(unfrozen)) {
					if got[name] != unfrozen[name] {
						t.Errorf("%s ends with %q, and without a freeze with %q", name, got[name], unfrozen[name])
					}
				}
			})
		}
	}, "./testenv/victims/waiter")
}

// waiting is a running testenv/victims/waiter.
type waiting struct {
	*testing.T
	*outside
	e       *criu.Engine
	log     *slog.Logger
	images  *os.File
	began   time.Time
	waiters map[string]waiter

	mayStartOver bool // timeouts may end late
}

type waiter struct {
	pid, tid int
	took     time.Duration
	outcome  string // "" while it waits
}

// terminalNumbers is held while a tree takes terminals, and while a tree that moves has given its own up. The trees
// share a host, and a restore needs the same numbers again.
var terminalNumbers sync.Mutex

func startWaiting(t *testing.T, argument string) *waiting {
	terminalNumbers.Lock()
	defer terminalNumbers.Unlock()
	w := &waiting{T: t, outside: startOutside(t, "unshare", "--ipc", "waiter", argument)}
	w.log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	w.e = criu.New(criu.Config{Injector: startInjector, Log: w.log})
	eventually(t, "all wait", func() bool { return w.read() && w.asleep() })
	w.began = time.Now()
	return w
}

// read updates the waiters, and reports whether all have begun.
func (w *waiting) read() bool {
	expected := -1
	w.waiters = map[string]waiter{}
	for _, line := range w.reports(w) {
		var name string
		var one waiter
		var ms int
		if n, _ := fmt.Sscanf(line, "waits %s %d %d", &name, &one.pid, &one.tid); n == 3 {
			w.waiters[name] = one
		} else if n, _ := fmt.Sscanf(line, "ended %s %d %s", &name, &ms, &one.outcome); n == 3 {
			w.waiters[name] = waiter{w.waiters[name].pid, w.waiters[name].tid, time.Duration(ms) * time.Millisecond, one.outcome}
		}
		fmt.Sscanf(line, "expect %d", &expected)
	}
	return len(w.waiters) == expected
}

func (w *waiting) asleep() bool {
	for _, one := range w.waiters {
		if p, err := proc.ThreadStat(one.pid, one.tid); one.outcome == "" && (err != nil || p.State != "S") {
			return false
		}
	}
	return true
}

// pending returns the waiters that have not ended, of those whose names have one of the parts.
func (w *waiting) pending(parts ...string) (names []string) {
	w.read()
	for name, one := range w.waiters {
		if one.outcome == "" && slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) }) {
			names = append(names, name)
		}
	}
	return names
}

func (w *waiting) timedOut() bool { return len(w.pending("/timeout/")) == 0 }

// beforeLong lets the tree run for a moment between two freezes, and fails if those have gone on for too long.
func (w *waiting) beforeLong() {
	if time.Since(w.began) > time.Minute {
		w.Fatalf("these never time out: %s", w.pending("/timeout/"))
	}
	ran := time.Now()
	eventually(w, "the tree has run", func() bool { return time.Since(ran) > 200*time.Millisecond }) // at least
}

// await waits until those waiters have ended, and the others are asleep.
func (w *waiting) await(parts ...string) {
	w.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for from := time.Now(); len(w.pending(parts...)) > 0 || !w.asleep(); <-tick.C {
		if time.Since(from) > testwait.Limit {
			w.Fatalf("these hang: %s", w.pending(parts...))
		}
	}
}

// signal sends each waiter the signal that its name asks for. That of a first thread goes to its process.
func (w *waiting) signal() {
	for name, one := range w.waiters {
		signal := map[string]unix.Signal{"signal": unix.SIGUSR1, "restarting": unix.SIGUSR2, "ignored": unix.SIGWINCH}[strings.Split(name, "/")[1]]
		switch {
		case signal == 0:
		case one.pid == one.tid:
			must(w, unix.Kill(one.pid, signal))
		default:
			must(w, unix.Tgkill(one.pid, one.tid, signal))
		}
	}
}

// outcomes freezes the tree, ends its calls, and returns how each has ended. It checks the timeouts.
func (w *waiting) outcomes(freeze func(*waiting)) map[string]string {
	time.Sleep(time.Until(w.began.Add(freezeAfter))) // the calls are to be well into their timeouts
	freeze(w)
	w.await("/timeout/", "/signal/")
	for _, pid := range w.pids() {
		must(w, unix.Kill(pid, unix.SIGHUP))
	}
	w.await("")
	all, due := map[string]string{}, w.waiters["sleep_until/timeout/later"].took
	for name, one := range w.waiters {
		const tick = 10 * time.Millisecond // sockets count in those
		if strings.Contains(name, "/timeout/") && (one.took < waiterTimeout-tick || one.took > due+lateAfter && !w.mayStartOver) {
			w.Errorf("%s has taken %s, and a sleep until the same time %s", name, one.took, due)
		}
		all[name] = one.outcome
	}
	return all
}

func (w *waiting) request(req engine.DumpRequest) engine.DumpRequest {
	images, err := os.Open(w.TempDir())
	must(w, err)
	w.Cleanup(func() { images.Close() })
	w.images, req.Tree, req.Images, req.Options.FileLocks = images, w.tree, images, true
	return req
}

// dump dumps the tree, and calls held.
func (w *waiting) dump(req engine.DumpRequest, held func()) engine.Hold {
	h, err := w.e.Dump(w.Context(), w.request(req))
	must(w, err)
	held()
	return h
}

// signalLate is an AtFreeze that calls signal when CRIU has read the signals.
func (w *waiting) signalLate(context.Context) error {
	eventually(w, "CRIU has read the signals", func() bool { _, err := os.Stat(filepath.Join(w.images.Name(), "inventory.img")); return err == nil })
	w.signal()
	return nil
}

// rightShareHidden reports whether at least half of the waiters are hidden on x86-64. Elsewhere CRIU must get them all.
func rightShareHidden(hidden, waiters int) bool {
	if runtime.GOARCH != "amd64" {
		return hidden == 0
	}
	return hidden >= waiters/2
}

// dumpHiding is dump for a lazy one that hides plain tasks from CRIU.
func (w *waiting) dumpHiding(req engine.DumpRequest, held func()) engine.Hold {
	req.Lazy, req.Options.CarryTasks = true, true
	pending := len(w.pending(""))
	h := w.dump(req, held)
	if threads, forks, err := image.CountClones(w.images.Name()); err != nil || !rightShareHidden(threads+forks, pending) {
		w.Errorf("%d threads and %d forks are hidden, of %d waiters: %v", threads, forks, pending, err)
	}
	return h
}

// clone moves the tree up to the hold of its copy, whose plain tasks are clones.
func (w *waiting) clone(req engine.DumpRequest) engine.Hold {
	h := w.dumpHiding(req, func() {})
	memory := copyMemory(w.T, w.tree, w.images.Name())
	terminalNumbers.Lock()
	defer terminalNumbers.Unlock()
	w.finish(h)
	w.awaitEnd()
	h = restoreClones(w.T, w.e, w.tree, w.images, memory)
	if parked := len(clonesIn(w.pids())); !rightShareHidden(parked, len(w.waiters)) {
		w.Errorf("%d tasks are clones, of %d waiters", parked, len(w.waiters))
	}
	return h
}

func (w *waiting) failToDump(lazy bool) {
	_, err := w.e.Dump(w.Context(), w.request(engine.DumpRequest{Lazy: lazy, AtFreeze: func(context.Context) error { w.signal(); return nil }}))
	if _, unread := os.Stat(filepath.Join(w.images.Name(), fmt.Sprintf("core-%d.img", w.tree.Pid))); err == nil || unread != nil {
		w.Fatalf("the dump was to fail after the first process: %v, %v", err, unread)
	}
}

func (w *waiting) awaitEnd() {
	eventually(w, "the tree is gone", func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(w.waiters)), func(one waiter) bool { return unix.Kill(one.pid, 0) == nil })
	})
}

// move moves the tree up to the hold of its copy.
func (w *waiting) move(req engine.DumpRequest) engine.Hold {
	source := w.dump(req, func() {})
	terminalNumbers.Lock()
	defer terminalNumbers.Unlock()
	w.finish(source)
	w.awaitEnd()
	h, err := w.e.Restore(w.Context(), engine.RestoreRequest{Images: w.images, Cgroup: w.tree.Cgroup, Options: engine.Options{FileLocks: true}})
	must(w, err)
	return h
}

func (w *waiting) finish(h engine.Hold) {
	must(w, commitWhenVouched(w.T, h))
}
