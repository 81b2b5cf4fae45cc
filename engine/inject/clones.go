package inject

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// This file restores the plain threads and forks of a tree beside CRIU, in three steps: HideClones, Clone, and a Resume
// whose calls.Resumption says so. Between the last two, each clone waits in a system call with all signals blocked, and
// has nowhere to go on.

// HideClones chooses the tasks that the injector will clone, and hides them in the directory of images. It returns their number,
// and the pids of the forks. If there are any tasks, the caller must call image.ShowClones when CRIU has rebuilt the rest, or has
// failed. given has the keys of the files that CRIU inherits.
func (i *Injector) HideClones(ctx context.Context, images *os.File, given []string) (tasks int, forks []int, err error) {
	var h hiddenClones
	err = i.askWithFile(ctx, request{HideClones: true}, cloneOrder{proc.Path(os.Getpid(), fmt.Sprint("fd/", images.Fd())), given}, &h)
	return h.Tasks, h.Forks, err
}

// LinkFiller gives the injector its end of a connection with the filler. It must follow a HideClones that has returned forks.
func (i *Injector) LinkFiller(ctx context.Context, socket *os.File) error {
	_, _, err := i.ask(ctx, request{LinkFiller: true}, int(socket.Fd()))
	return err
}

// Clone creates those tasks in the tree that CRIU holds. offered is the result of Offer from the injector with the pid builder, and may
// be empty. After an error the tree must be killed.
func (i *Injector) Clone(ctx context.Context, root, builder int, offered map[int]tasks.CarriedSockets) (made []calls.Clone, err error) {
	err = i.askWithFile(ctx, request{Pid: root, Clone: true}, socketOffer{builder, offered}, &made)
	return made, err
}

type hiddenClones struct {
	Tasks int
	Forks []int
}

type socketOffer struct {
	Builder int
	Offered map[int]tasks.CarriedSockets
}

type cloneOrder struct {
	Images string
	Given  []string
}

// clones is the state of the one restore that an injector serves.
var clones struct {
	images   string
	families []image.Family
	trap     image.RootContext
	filler   *fillerLink // nil if there are no forks

	mu     sync.Mutex
	root   int
	parked map[int]*image.Thread // by their ids on this host
	forks  []int
	made   []calls.Clone
}

func hideClones(file int) (h hiddenClones, err error) {
	collectRarely()
	var order cloneOrder
	if err := readJSON(file, &order); err != nil {
		return h, err
	}
	all, err := image.ReadClones(order.Images, order.Given, tasks.MayPark)
	if err != nil {
		return h, err
	}
	for i := range all {
		f := &all[i]
		f.Forks = slices.DeleteFunc(f.Forks, func(fork image.Fork) bool { return !tasks.HasRoom(&f.Process, &fork) })
		h.Tasks += len(f.Threads)
		for _, fork := range f.Forks {
			h.Tasks, h.Forks = h.Tasks+len(fork.Threads), append(h.Forks, fork.Pid())
		}
	}
	clones.images, clones.families = order.Images, slices.DeleteFunc(all, func(f image.Family) bool { return len(f.Threads)+len(f.Forks) == 0 })
	clones.trap, err = image.HideClones(order.Images, clones.families)
	return h, err
}

func cloneAll(root, order int) ([]calls.Clone, error) {
	var carried socketOffer
	if err := errors.Join(clones.filler.fill(), readJSON(order, &carried)); err != nil {
		return nil, err
	}
	onHost := proc.ByInnerPid(root)
	clones.root, clones.parked = root, map[int]*image.Thread{}
	err := parallel.Each(clones.families, func(f image.Family) error {
		if err := cloneFamily(&f, onHost[f.Pid], carried); err != nil {
			return fmt.Errorf("give process %d its threads and forks: %w", f.Pid, err)
		}
		return nil
	})
	return clones.made, err
}

func cloneFamily(f *image.Family, pid int, carried socketOffer) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	entry, err := findEntry(pid)
	if err = errors.Join(err, checkFiles(f, pid)); err != nil {
		return err
	}
	return withThread(pid, pidfd, entry, func(t *thread) error {
		c := &cloner{t: t, family: f, builder: carried.Builder, place: tasks.Place{Carried: carried.Offered}}
		defer c.close()
		return c.run()
	}, new(time.Duration))
}

// checkFiles compares the files that the forks will open with the images, as CRIU does.
func checkFiles(f *image.Family, pid int) error {
	checked := map[image.RegularFile]bool{}
	check := func(file *image.RegularFile) error {
		if file == nil {
			return nil
		}
		want := image.RegularFile{Name: file.Name, Mode: file.Mode, Size: file.Size}
		if checked[want] {
			return nil
		}
		checked[want] = true
		var st unix.Stat_t
		if err := unix.Lstat(proc.Path(pid, "root")+file.Name, &st); err != nil {
			return fmt.Errorf("open %s: %w", file.Name, err)
		}
		if st.Mode != file.Mode || file.Size >= 0 && st.Size != file.Size {
			return fmt.Errorf("%s has the mode %#o and %d bytes, and had the mode %#o and %d bytes", file.Name, st.Mode, st.Size, file.Mode, file.Size)
		}
		return nil
	}
	for _, fork := range f.Forks {
		for _, m := range fork.Mappings {
			if err := check(m.File); err != nil {
				return err
			}
		}
		for _, d := range fork.Descriptors {
			if err := check(d.File); err != nil {
				return err
			}
		}
	}
	return nil
}

// unparkClones gives the stopped clones their registers and signal masks, and last the root its own. stop says that the
// tree is to be left stopped. After an error the tree must be killed.
func unparkClones(all []*sleeper, stop bool) error {
	var root *sleeper
	left := len(clones.parked)
	for _, s := range all {
		if s.tid == clones.root {
			root = s
		}
		if t := clones.parked[s.tid]; t != nil {
			*s.saved.words() = t.Registers
			if err := s.start(t.Blocked); err != nil {
				return err
			}
			left--
		}
	}
	if left > 0 || root == nil {
		return fmt.Errorf("%d of the service's tasks have ended while it was held", max(left, 1))
	}
	for _, pid := range clones.forks {
		if stop {
			if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
				return err
			}
		}
	}
	if err := root.saved.read(root.tid); err != nil {
		return err
	}
	root.saved.words()[image.RegisterAddress] = clones.trap.Address
	return root.start(clones.trap.Blocked)
}

// start writes a thread's saved registers and a signal mask. The thread is then in no call, like one that CRIU has restored.
func (t *thread) start(blocked uint64) error {
	t.saved.setCall(-1)
	if err := errors.Join(t.saved.write(t.tid), ptrace(ptraceSetSigMask, t.tid, sigSetSize, uintptr(unsafe.Pointer(&blocked)))); err != nil {
		return fmt.Errorf("give thread %d its registers: %w", t.tid, err)
	}
	return nil
}

// collectRarely keeps the garbage collector from taking the CPUs while a tree waits. The process ends soon afterwards.
func collectRarely() { debug.SetGCPercent(1600) }

// setOOMScore sets a process's oom_score_adj.
func setOOMScore(pid int, score int32) error {
	return osfile.Set(proc.Path(pid, "oom_score_adj"), fmt.Sprint(score))
}
