package execs

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
)

// The reaper's descriptors after the standard ones. The command's process gets those before orderFD.
const (
	resultFD = 3 + iota // pipe for results, to the worker
	planFD
	treeFD // a pidfd of the tree's root
	rootFD
	dirFD
	orderFD // pipe for the worker's orders; EOF means that the worker has died
	inputFD // the writing end of the standard input, if that is a command's pipe
	programFD
	fileCount
)

// Orders of the worker.
const (
	inputOrder  = 'i' // the input has ended
	hangUpOrder = 'h'
	killOrder   = 'k'
)

// result is how a command has ended, or why it has not started.
type result struct {
	Code      int
	Kind      errs.Kind
	Msg, Next string
}

func (r result) err() error {
	if r.Msg == "" {
		return nil
	}
	return &errs.Error{Kind: r.Kind, Msg: r.Msg, Next: r.Next}
}

// report sends a result to the worker, and returns the exit code for the calling process.
func report(code int, err error) int {
	r := result{Code: code}
	if err != nil {
		r.Kind, r.Msg, r.Next = errs.KindOf(err), err.Error(), errs.NextOf(err)
	}
	text, _ := json.Marshal(r)
	if _, unsent := unix.Write(resultFD, text); unsent != nil || err != nil {
		return errs.Failed.ExitCode()
	}
	return 0
}

// Reap is the main function of a reaper, `drover keeper exec`.
func Reap() int { return report(reap()) }

func reap() (int, error) {
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGTERM) // unlike Ignore, the command does not inherit it
	planFile := os.NewFile(planFD, "plan")
	defer planFile.Close()
	p, err := readPlan(planFile)
	if err != nil {
		return 0, err
	}
	if freezer.Lapsed(p.TreeCgroup) {
		return 0, p.lapsed()
	}
	child, err := p.fork()
	if err != nil {
		return 0, errs.New(errs.Failed, "start a process in service %s: %w", p.Workload, err)
	}
	r := reaper{plan: p, why: make(chan error, 1), hangUp: make(chan struct{}, 1)}
	go r.obey()
	go r.watchTree()
	go r.watchLease()
	go r.endCommand()
	code := r.reapAll(child)
	select {
	case err := <-r.why:
		return 0, err
	default:
		return code, nil
	}
}

// fork makes this process a reaper, and starts the command as its child.
func (p plan) fork() (pid int, err error) {
	if err := errors.Join(
		unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0), // the tree can see this process, which has the host's root
		unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0),
		unix.CloseRange(resultFD, ^uint(0), unix.CLOSE_RANGE_CLOEXEC),
	); err != nil {
		return 0, err
	}
	group, err := os.OpenFile(string(p.Groups.command()), unix.O_PATH, 0)
	if err != nil {
		return 0, err
	}
	defer group.Close()
	return syscall.ForkExec("/proc/self/exe", []string{"drover", "keeper", "enter"}, &syscall.ProcAttr{
		Files: []uintptr{0, 1, 2, resultFD, planFD, treeFD, rootFD, dirFD},
		Sys:   &syscall.SysProcAttr{Setsid: true, Setctty: p.Terminal, UseCgroupFD: true, CgroupFD: int(group.Fd())},
	})
}

func (p plan) lapsed() error {
	return errs.New(errs.Conflict, "the lease of service %s has ended, so nothing may run in it on this host", p.Workload).
		WithNext("drover explain %s", p.Workload)
}

type reaper struct {
	plan
	why    chan error    // takes the first reason for ending the command that the worker does not know
	hangUp chan struct{} // starts endCommand
}

func offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

// reapAll reaps the command's processes until none is left, and returns the exit code of the process first. When that
// process exits, reapAll has the others ended.
func (r reaper) reapAll(first int) (code int) {
	for {
		var status unix.WaitStatus
		switch pid, err := unix.Wait4(-1, &status, unix.WALL, nil); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return code
		case pid == first:
			if code = status.ExitStatus(); status.Signaled() {
				code = 128 + int(status.Signal())
			}
			offer(r.hangUp, struct{}{})
		}
	}
}

func (r reaper) obey() {
	orders := os.NewFile(orderFD, "orders")
	for order := []byte{0}; ; {
		switch _, err := orders.Read(order); {
		case err != nil:
			offer(r.hangUp, struct{}{})
			return
		case order[0] == inputOrder && r.Copy == nil:
			unix.Close(inputFD)
		case order[0] == hangUpOrder:
			offer(r.hangUp, struct{}{})
		case order[0] == killOrder:
			r.kill()
		}
	}
}

func (r reaper) watchTree() {
	if awaitExit(os.NewFile(treeFD, "tree"), -time.Millisecond) {
		offer(r.why, treeEnded(r.Workload))
		offer(r.hangUp, struct{}{})
	}
}

func (r reaper) watchLease() {
	for !freezer.Lapsed(r.TreeCgroup) {
		freezer.Await(r.TreeCgroup)
	}
	offer(r.why, r.lapsed())
	r.kill()
}

// endCommand waits for a hang-up. It then sends SIGHUP to the command's processes, and SIGKILL after the grace.
func (r reaper) endCommand() {
	<-r.hangUp
	pids, _ := r.Groups.command().Pids()
	for _, pid := range pids {
		if pid > 0 {
			_ = unix.Kill(pid, unix.SIGHUP) // it fails for one that has ended
		}
	}
	time.AfterFunc(grace, r.kill)
}

func (r reaper) kill() { _ = r.Groups.command().Kill(context.Background()) } // the worker tries too
