package criu

import (
	"context"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// This file saves and restores what package taskstate reads.

// checkTaskState refuses a running tree before CRIU touches it, which could damage some of that state. On a host that cannot
// read tasks, the doctor has asked the operator.
func checkTaskState(t engine.Tree) error {
	if taskstate.Available() != nil {
		return nil //nolint:nilerr // see above
	}
	_, err := readTaskState(taskstate.Tree{Root: t.Pid, Pids: proc.Tree(t.Pid, t.Cgroup), Quick: true})
	return err
}

// readTaskState returns the state of all processes, unless one is refused. That may be a child that is about to end, so
// the error is an engine.ErrMoment.
func readTaskState(t taskstate.Tree) ([]taskstate.Process, error) {
	found, err := taskstate.Read(t)
	if err != nil {
		return nil, errs.WrapAs(errs.Failed, err, "dump pid %d: read the state of its tasks", t.Root)
	}
	if len(found.Refusals) > 0 {
		r := found.Refusals[0]
		return nil, errs.New(errs.Refused, "dump pid %d: process %d %s: %w", t.Root, proc.InnerPid(r.Pid), r.Detail, engine.ErrMoment).WithNext("%s", r.Fix)
	}
	return found.Processes, nil
}

// startReadingTaskState reads the stopped tree while CRIU dumps it. The result waits for that.
func (d *dump) startReadingTaskState() func() ([]taskstate.Process, error) {
	result := sync.OnceValues(func() ([]taskstate.Process, error) {
		if taskstate.Available() != nil {
			return nil, nil //nolint:nilerr // see checkTaskState
		}
		return readTaskState(taskstate.Tree{Root: d.tree.Pid, Pids: proc.Tree(d.tree.Pid, d.tree.Cgroup), IsPlainFork: d.tasks.hides})
	})
	go result() //nolint:errcheck // the caller gets it
	return result
}

// saveTaskState writes taskstate.Image. If all processes have the same ban on writable code, as those of a hardened unit
// do, that goes into the confinement instead. Release 0.4.0 restores it from there.
func (d *dump) saveTaskState(images string, all []taskstate.Process) error {
	if taskstate.AllDenyWriteExec(all) {
		d.confined.DenyWriteExec = unix.PR_MDWE_REFUSE_EXEC_GAIN
	}
	return saveList(images, taskstate.Image, taskstate.Special(all))
}

// findMisprotected starts to look for image.Misprotected mappings, while CRIU restores the tree. correct sets their
// protections in the rebuilt tree.
func (r *restore) findMisprotected() (correct func(context.Context) error, wait func()) {
	found := sync.OnceValues(func() (map[int][]image.Protected, error) { return image.Misprotected(osfile.Path(r.s.images, ".")) })
	go found() //nolint:errcheck // correct gets the result
	correct = func(ctx context.Context) error {
		wrong, err := found()
		if err != nil || len(wrong) == 0 {
			return err
		}
		var orders []inject.TaskState
		pids := pidsOf(r.pid)
		for pid, all := range wrong {
			orders = append(orders, inject.TaskState{Process: taskstate.Process{Pid: pid}, OnHost: pids[pid], Protections: all})
		}
		return r.inject(ctx, orders)
	}
	return correct, func() { _, _ = found() }
}

// setTaskState is the last step that changes the tree which CRIU has rebuilt and holds.
func (r *restore) setTaskState(ctx context.Context) error {
	all, err := loadList[taskstate.Process](osfile.Path(r.s.images, "."), taskstate.Image)
	if err != nil || len(all) == 0 {
		return err
	}
	var orders []inject.TaskState
	pids := pidsOf(r.pid)
	for _, p := range all {
		if err := p.RestoreDumpFilter(pids[p.Pid]); err != nil {
			return errs.WrapAs(errs.Failed, err, settingState)
		}
		if p.NeedsCalls() || len(p.Threads) > 0 {
			orders = append(orders, orderFor(p, pids[p.Pid]))
		}
	}
	return r.inject(ctx, orders)
}

const settingState = "restore: set the state that CRIU leaves out"

func (r *restore) inject(ctx context.Context, orders []inject.TaskState) error {
	if len(orders) == 0 {
		return nil
	}
	injector, _ := r.freeze.Injector().(*inject.Injector)
	if injector == nil {
		return errs.New(errs.Failed, "%s: the injector has not started", settingState)
	}
	if err := injector.SetTaskState(ctx, orders); err != nil {
		return errs.New(errs.Failed, "%s: %w", settingState, err).WithNext("choose a host with the source's kernel and processor, or start the service afresh")
	}
	return nil
}

// orderFor adds the ids of its copy to a process. That of a missing thread is 0, on which the injector fails.
func orderFor(p taskstate.Process, pid int) inject.TaskState {
	order := inject.TaskState{Process: p, OnHost: pid}
	if len(p.Threads) == 0 {
		return order
	}
	onHost := map[int]int{}
	for _, t := range stoppedThreads([]int{pid}) {
		onHost[t.innerTid] = t.tid
	}
	for _, t := range p.Threads {
		order.ThreadsOnHost = append(order.ThreadsOnHost, onHost[t.Tid])
	}
	return order
}
