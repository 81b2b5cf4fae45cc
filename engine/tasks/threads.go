package tasks

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// thread is one thread of the tree.
type thread struct {
	record bpf.Record
	ID
	label func() string // its labelOf; only the first thread of a process has it
}

// ID names a task.
type ID struct {
	OnHost int
	Inner  int // in the tree's pid namespace
}

// readThreads returns the threads of a process, the first one first.
func (k *kernel) readThreads(pid int) (all []thread, err error) {
	err = k.threads.Each(pid, func(r bpf.Record) {
		all = append(all, thread{record: slices.Clone(r), ID: ID{k.idAt(r, k.level), k.idAt(r, k.thread.level.Of(r))}})
	})
	if err == nil && (len(all) == 0 || all[0].OnHost != pid || all[0].Inner == 0) {
		err = os.ErrProcessDone
	}
	if err == nil {
		all[0].label = sync.OnceValue(func() string { return labelOf(pid) })
	}
	return all, err
}

// idAt returns a thread's id in the pid namespace of a level, or 0.
func (k *kernel) idAt(r bpf.Record, level uint64) int {
	if level >= maxLevels {
		return 0
	}
	return int(k.thread.pids[4*level].Of(r))
}

func (k *kernel) hasChildren(t thread) bool {
	return k.thread.children.Of(t.record) != t.record.Root()+k.thread.childrenAt
}

// isIdle reports whether a thread lives, and nothing but the freezer has stopped it.
func (k *kernel) isIdle(t thread) bool {
	const stopping, stopped, traced = 1 << 17, 1 << 26, 1 << 27 // include/linux/sched/jobctl.h
	f := k.thread
	return f.frozen.Of(t.record) != 0 && f.ended.Of(t.record) == 0 && f.jobs.Of(t.record)&(stopping|stopped|traced) == 0
}

// plainThread describes a thread, and returns a cause unless it is plain. leader is the first thread of its process, and first
// that of its family.
func (k *kernel) plainThread(t, leader, first thread) (image.Thread, cause) {
	f, r := k.thread, t.record
	described := k.describe(r)
	switch {
	case !k.isIdle(t):
		return described, isStopped
	case k.hasChildren(t):
		return described, hasChildren
	case f.pending.Of(r) != 0:
		return described, hasSignal
	case !allZero(f.unused, r) || !allEqual(f.equal, r, first.record) || !allEqual(f.shared, r, leader.record) || f.policy.Of(r) == unix.SCHED_DEADLINE:
		return described, otherState
	}
	if f.credentials.Of(r) == f.credentials.Of(first.record) {
		return described, ""
	}
	if theirs := first.label(); theirs != "" && labelOf(t.OnHost) != theirs {
		return described, otherState
	}
	count := f.groupCount.Of(r)
	sameGroups := f.groupList.Of(r) == f.groupList.Of(first.record) ||
		count <= maxGroups && count == f.groupCount.Of(first.record) && allEqual(f.groups[:count], r, first.record)
	if sameGroups && allEqual(f.ids, r, first.record) && allEqual(f.capabilities, r, first.record) {
		return described, ""
	}
	if count > maxGroups || f.userLevel.Of(r) != 0 { // the images have the ids of the thread's user namespace
		return described, otherState
	}
	described.Credentials = k.credentialsOf(r)
	return described, ""
}

// labelOf returns a thread's AppArmor label, or "" on a host without them.
func labelOf(tid int) string {
	label, _ := proc.Head(tid, "attr/current")
	return string(label)
}

// describe returns a thread without its context and its credentials.
func (k *kernel) describe(r bpf.Record) image.Thread {
	const niceZero, disabled, disarms = 120, 2, 1 << 31 // DEFAULT_PRIO, SS_DISABLE and SS_AUTODISARM
	f := k.thread
	name, _, _ := bytes.Cut(binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, f.name[0].Of(r)), f.name[1].Of(r)), []byte{0})
	t := image.Thread{
		Tid: k.idAt(r, f.level.Of(r)), Name: string(name), ClearTid: f.clearTid.Of(r), RobustList: f.robustList.Of(r), DeathSignal: uint32(f.death.Of(r)),
		SignalStack: image.SignalStack{Address: f.stack[0].Of(r), Flags: f.stack[1].Of(r) & disarms, Size: f.stack[2].Of(r)},
		Nice:        int32(f.priority.Of(r)) - niceZero, Policy: uint32(f.policy.Of(r)), Priority: uint32(f.realTime.Of(r)),
	}
	if t.SignalStack.Size == 0 {
		t.SignalStack.Flags |= disabled
	}
	if f.resetsPolicy.Of(r) != 0 {
		t.Policy |= unix.SCHED_RESET_ON_FORK
	}
	return t
}

func (k *kernel) credentialsOf(r bpf.Record) *image.Credentials {
	f := k.thread
	id := func(i int) uint32 { return uint32(f.ids[i].Of(r)) }
	set := func(i int) uint64 { return f.capabilities[2*i].Of(r) | f.capabilities[2*i+1].Of(r)<<32 }
	c := &image.Credentials{
		Users:       image.IDs{Real: id(0), Effective: id(1), Saved: id(2), Files: id(3)},
		Groups:      image.IDs{Real: id(4), Effective: id(5), Saved: id(6), Files: id(7)},
		Inheritable: set(0), Permitted: set(1), Effective: set(2), Bounding: set(3), Ambient: set(4), SecureBits: id(8),
	}
	for _, group := range f.groups[:min(maxGroups, f.groupCount.Of(r))] {
		c.Others = append(c.Others, uint32(group.Of(r)))
	}
	return c
}
