package engine_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/tasks"
	"drover/internal/linux/freezer"
	"drover/internal/linux/proc"
	"drover/testenv/internal/clients"
)

// cloned is a running clients.Family.
type cloned struct {
	*testing.T
	*outside
	e      *criu.Engine
	bell   string
	rung   int
	images *os.File

	mu        sync.Mutex
	injectors []int
}

var familyOptions = engine.Options{TCPEstablished: true, FileLocks: true, CarryConnections: true, CarryTasks: true}

func startFamily(t *testing.T) *cloned {
	t.Helper()
	f := &cloned{T: t, bell: newBell(t)}
	f.outside = startOutside(t, "python3", "-c", clients.Family, f.bell)
	f.e = criu.New(criu.Config{Injector: func() (*inject.Injector, error) {
		i, err := startInjector()
		if f.mu.Lock(); err == nil {
			f.injectors = append(f.injectors, i.Pid())
		}
		f.mu.Unlock()
		return i, err
	}})
	f.awaitAnswer()
	return f
}

func (f *cloned) answered() bool { return slices.Contains(f.reports(f), fmt.Sprint("fine ", f.rung)) }

func (f *cloned) awaitAnswer() {
	f.Helper()
	eventually(f, "all its tasks have checked themselves", func() bool {
		if said := strings.Join(f.reports(f), "\n"); strings.Contains(said, "wrong") || strings.Contains(said, "Traceback") {
			f.Fatal(said)
		}
		return f.answered()
	})
}

// ring asks each task to check itself when it runs.
func (f *cloned) ring() {
	f.rung++
	must(f, os.Truncate(f.bell, int64(f.rung)))
}

func (f *cloned) killInjectors() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pid := range f.injectors {
		unix.Kill(pid, unix.SIGKILL)
		eventually(f, "the injector has ended", func() bool { return unix.Kill(pid, 0) != nil })
	}
	f.injectors = nil
}

func (f *cloned) dump(atFreeze func(context.Context) error) (h engine.Hold, err error) {
	f.images, err = os.Open(f.TempDir())
	must(f, err)
	images := f.images
	f.Cleanup(func() { images.Close() })
	return f.e.Dump(f.Context(), engine.DumpRequest{Tree: f.tree, Options: familyOptions, Images: f.images, Lazy: true, AtFreeze: atFreeze})
}

// hide dumps the tree, and checks whether tasks were hidden.
func (f *cloned) hide(want bool) engine.Hold {
	f.Helper()
	awaitEmptyQueues(f.T, f.pids()[0])
	h, err := f.dump(nil)
	must(f, err)
	if threads, forks, _ := image.CountClones(f.images.Name()); want != (threads > 0 && forks > 0) {
		f.Fatalf("%d threads and %d forks are hidden", threads, forks)
	}
	return h
}

// awaitEmptyQueues waits until all that a clients.Family has sent is read and acknowledged, so that its forks are plain.
func awaitEmptyQueues(t *testing.T, pid int) {
	t.Helper()
	eventually(t, "its connections are quiet", func() bool {
		table, err := os.ReadFile(proc.Path(pid, "net/tcp"))
		return err == nil && !slices.ContainsFunc(strings.Split(string(table), "\n"), func(line string) bool {
			return strings.Contains(line, " 01 ") && !strings.Contains(line, " 01 00000000:00000000 ")
		})
	})
}

// end dumps the tree and ends it. It returns its memory.
func (f *cloned) end() copied {
	f.Helper()
	h := f.hide(true)
	memory, pids := copyMemory(f, f.tree, f.images.Name()), f.pids()
	_, err := h.Commit(f.Context())
	must(f, err)
	eventually(f, "the tree is gone", func() bool { return !slices.ContainsFunc(pids, func(pid int) bool { return unix.Kill(pid, 0) == nil }) })
	return memory
}

func restoreClones(t *testing.T, e *criu.Engine, tree engine.Tree, images *os.File, memory copied) engine.Hold {
	t.Helper()
	return restoreFilling(t, e, tree, images, memory, make(chan error, 1))
}

// restoreFilling is restoreClones with a channel for the filler's result.
func restoreFilling(t *testing.T, e *criu.Engine, tree engine.Tree, images *os.File, memory copied, filled chan<- error) engine.Hold {
	t.Helper()
	filler := startFiller(t, e, tree, images.Name(), memory.deduplicated())
	go func() {
		_, err := filler.Fill(t.Context(), nil)
		filled <- err
	}()
	h, err := e.Restore(t.Context(), engine.RestoreRequest{Images: images, Cgroup: tree.Cgroup, Options: familyOptions, Lazy: true})
	must(t, err)
	return h
}

// clonesIn returns the tasks that wait as a clone does in a held tree.
func clonesIn(pids []int) (tids []int) {
	for _, pid := range pids {
		all, _ := proc.Threads(pid)
		tids = append(tids, slices.DeleteFunc(all, func(tid int) bool { return !proc.InCall(pid, tid, tasks.Park) })...)
	}
	return tids
}

// nothingRuns fails the test unless all tasks are asleep or stopped, and none has heard the bell.
func (f *cloned) nothingRuns(said int) {
	f.Helper()
	eventually(f, "no task runs", func() bool {
		for status := range proc.ThreadStatuses(f.pids()) {
			if status.First("State") == "R" {
				return false
			}
		}
		return true
	})
	if now := f.reports(f); len(now) != said {
		f.Fatalf("it has said %q", now[said:])
	}
}

func TestNoDeathHarmsOrReleasesHiddenTasks(t *testing.T) {
	onHost(t, func() {
		f := startFamily(t)

		t.Log("the injector dies during the hold: the tree stays frozen")
		h := f.hide(true)
		f.ring()
		if f.killInjectors(); !freezer.Frozen(f.tree.Cgroup) || f.answered() {
			t.Fatal("the tree runs")
		}
		must(t, h.Abort(t.Context()))
		f.awaitAnswer()

		t.Log("it dies during the dump: that fails, and the next leaves all tasks to CRIU")
		awaitEmptyQueues(t, f.tree.Pid)
		if _, err := f.dump(func(context.Context) error { f.killInjectors(); return nil }); !errors.Is(err, engine.ErrMoment) {
			t.Fatalf("the dump has returned %v", err)
		}
		must(t, f.hide(false).Abort(t.Context()))
		f.ring()
		f.awaitAnswer()
	})
}

func TestATreeWithHiddenTasksCanBeKilledWithoutCRIU(t *testing.T) {
	onHost(t, func() {
		f := startFamily(t)
		h, pids := f.hide(true), f.pids()
		must(t, unix.Kill(criuOf(t), unix.SIGKILL))
		<-h.Lost()
		must(t, f.e.Kill(t.Context(), f.tree))
		eventually(t, "the tree is gone", func() bool { return !slices.ContainsFunc(pids, func(pid int) bool { return unix.Kill(pid, 0) == nil }) })
		must(t, h.Abort(t.Context()))
	})
}

func TestNoDeathReleasesClonesOrATreeWithoutThem(t *testing.T) {
	onHost(t, func() {
		f := startFamily(t)
		memory := f.end()
		said := len(f.reports(t))
		f.ring()
		for name, strike := range map[string]func(){
			"the injector": f.killInjectors,
			"a clone": func() {
				must(t, unix.Kill(slices.Max(slices.DeleteFunc(clonesIn(f.pids()), notIn(f.pids()))), unix.SIGKILL))
			},
			"CRIU": func() { must(t, unix.Kill(criuOf(t), unix.SIGKILL)) },
		} {
			t.Log(name, "dies during the hold")
			h := restoreClones(t, f.e, f.tree, f.images, memory)
			eventually(t, "the clones wait", func() bool { return len(clonesIn(f.pids())) > clients.FamilyThreads+clients.FamilyForks/2 })
			strike()
			f.nothingRuns(said)
			if err := commitWhenVouched(t, h); !errors.Is(err, engine.ErrLost) {
				t.Fatalf("the commit has returned %v", err)
			}
			_ = h.Abort(t.Context()) // it may be too late
			eventually(t, "the copy is gone", func() bool { return len(f.pids()) == 0 })
			f.nothingRuns(said)
			f.awaitFreePids()
			must(t, freezer.Release(f.tree.Cgroup))
		}

		t.Log("nobody dies")
		must(t, commitWhenVouched(t, restoreClones(t, f.e, f.tree, f.images, memory)))
		f.awaitAnswer()

		t.Log("nobody hands a tree over that lacks its clones")
		memory = f.end()
		families, err := image.ReadClones(f.images.Name(), nil, tasks.MayPark)
		must(t, err)
		families[0].Forks = nil
		_, err = image.HideClones(f.images.Name(), families[:1])
		must(t, errors.Join(err, os.Remove(filepath.Join(f.images.Name(), image.ClonesImage))))
		h := restoreClones(t, f.e, f.tree, f.images, memory)
		must(t, commitWhenVouched(t, h))
		eventually(t, "its root has died", func() bool { p, err := proc.Stat(h.Pid()); return err != nil || p.Zombie() })
	})
}

func notIn(pids []int) func(int) bool {
	return func(pid int) bool { return !slices.Contains(pids, pid) }
}

func (f *cloned) awaitFreePids() {
	tasks, err := image.ReadTasks(f.images.Name())
	must(f, err)
	eventually(f, "its pids are free", func() bool {
		unix.Wait4(tasks[0].Pid, nil, unix.WNOHANG, nil)
		return !slices.ContainsFunc(tasks, func(t image.Task) bool { return unix.Kill(t.Pid, 0) == nil })
	})
}

func criuOf(t *testing.T) int {
	t.Helper()
	for _, pid := range proc.Children(os.Getpid()) {
		if exe, _ := os.Readlink(proc.Path(pid, "exe")); filepath.Base(exe) == "criu" && proc.Status(pid).Int("Threads") == 1 {
			return pid
		}
	}
	t.Fatal("no CRIU runs")
	return 0
}

// commitWhenVouched commits as soon as the filler allows it.
func commitWhenVouched(t *testing.T, h engine.Hold) (err error) {
	t.Helper()
	eventually(t, "the filler has vouched for the memory", func() bool {
		_, err = h.Commit(t.Context())
		return err == nil || !strings.Contains(err.Error(), "nobody vouches")
	})
	return err
}

// newBell returns the argument of clients.Family, in a directory that all its users may enter.
func newBell(t *testing.T) string {
	t.Helper()
	dir := filepath.Join("/run", t.Name())
	must(t, os.Mkdir(dir, 0o755))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "bell")
}

func TestCopyingATreeLeavesItsForksTheirSharedPages(t *testing.T) {
	onHost(t, func() {
		const size = 32 << 20
		v := startOutside(t, "python3", "-c", fmt.Sprintf("import os, signal\nkept = os.urandom(%d)\nos.fork() and print('ready', flush=True)\nsignal.pause()", size))
		eventually(t, "it has forked", func() bool { return slices.Contains(v.reports(t), "ready") })
		tracker := newWP(v.tree)
		defer tracker.Close()
		_, err := tracker.Round(t.Context(), received{}.take)
		must(t, err)
		for _, pid := range v.pids() {
			if shared := proc.MemoryTotals(pid).Bytes("Shared_Dirty"); shared < size {
				t.Errorf("pid %d shares %d bytes, want %d", pid, shared, size)
			}
		}
	})
}
