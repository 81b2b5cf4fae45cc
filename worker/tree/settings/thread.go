package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// Thread holds one thread's settings. The zero value means all defaults.
type Thread struct {
	Processors List     `json:"processors,omitempty"` // "" if it is not bound
	IO         int      `json:"io,omitempty"`         // class and level, as ioprio_get(2) returns them
	Schedule   Schedule `json:"schedule,omitzero"`
	OOM        int      `json:"oom,omitempty"`   // oom_score_adj of the process, at its first thread
	Slack      uint64   `json:"slack,omitempty"` // of its timers in ns; 0 is usualSlack
}

// Schedule is how the kernel schedules a thread (sched_setattr(2)).
type Schedule struct {
	Policy   uint32 `json:"policy,omitempty"`
	Flags    uint64 `json:"flags,omitempty"`
	Nice     int32  `json:"nice,omitempty"`
	Priority uint32 `json:"priority,omitempty"`
}

// From include/uapi/linux/ioprio.h.
const (
	ioOfThread   = 1
	ioClassShift = 13
)

const (
	oomFile    = "oom_score_adj"
	slackFile  = "timerslack_ns"
	usualSlack = 50_000 // the kernel's default; real-time threads have none
)

// threadID names a thread as this host sees it.
type threadID struct{ pid, tid int }

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// ended reports whether an error says that a thread is gone.
func ended(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

// threadsOf yields the threads of these processes.
func threadsOf(pids []int) iter.Seq[threadID] {
	return func(yield func(threadID) bool) {
		for _, pid := range pids {
			tids, _ := proc.Threads(pid) // a process that has ended has none
			for _, tid := range tids {
				if !yield(threadID{pid, tid}) {
					return
				}
			}
		}
	}
}

// inside returns the thread's id in its own pid namespace, which a restore keeps; 0 if it has ended.
func (id threadID) inside() int {
	return proc.Status(id.tid).Last("NSpid")
}

// read returns the thread's settings. usual are the CPUs of one that is not bound. It leaves out the timer slack, which
// takes longer than all the rest, if that is known to be usual.
func (id threadID) read(usual List, slackIsUsual bool) (t Thread, err error) {
	if t.Processors, err = affinity(id.tid); err != nil {
		return t, err
	}
	if t.Processors == usual {
		t.Processors = ""
	}
	io, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, ioOfThread, uintptr(id.tid), 0)
	if errno == 0 && io>>ioClassShift != 0 { // without a class it follows the nice value
		t.IO = int(io)
	}
	a, err := unix.SchedGetAttr(id.tid, 0)
	if err != nil {
		return t, err
	}
	t.Schedule = Schedule{Policy: a.Policy, Flags: a.Flags, Nice: a.Nice, Priority: a.Priority}
	if !slackIsUsual {
		if t.Slack = slackOf(id.tid); t.Slack == usualSlack {
			t.Slack = 0
		}
	}
	if id.tid == id.pid {
		t.OOM, _ = strconv.Atoi(content(procDir(id.pid), oomFile))
	}
	return t, nil
}

func slackOf(tid int) uint64 {
	slack, _ := strconv.ParseUint(content(procDir(tid), slackFile), 10, 64) // it may have ended
	return slack
}

// set applies the settings that differ, and returns the failures. It sets defaults too, because a restored thread has
// inherited its keeper's settings.
func (id threadID) set(want Thread, usual, offered List, slackIsUsual bool) (failed []error) {
	note := func(err error, format string, args ...any) {
		if err != nil && !ended(err) {
			failed = append(failed, fmt.Errorf("%s cannot be set: %w", fmt.Sprintf(format, args...), err))
		}
	}
	have, err := id.read(usual, slackIsUsual)
	if err != nil {
		note(err, "a thread's settings")
		return failed
	}
	if want.Processors != "" && !offered.Covers(want.Processors) {
		note(fmt.Errorf("this host has %s", offered), "the affinity to processors %s", want.Processors)
		want.Processors = ""
	}
	if to := cmp.Or(want.Processors, usual); want.Processors != have.Processors {
		note(unix.SchedSetaffinityDynamic(id.tid, to.mask()), "the affinity to processors %s", to)
	}
	if want.IO != have.IO {
		if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioOfThread, uintptr(id.tid), uintptr(want.IO)); errno != 0 {
			note(errno, "the I/O priority of class %d", want.IO>>ioClassShift)
		}
	}
	if s := want.Schedule; s != have.Schedule {
		a := unix.SchedAttr{Policy: s.Policy, Flags: s.Flags, Nice: s.Nice, Priority: s.Priority}
		note(unix.SchedSetAttr(id.tid, &a, 0), "scheduling policy %d, priority %d, nice %d", s.Policy, s.Priority, s.Nice)
	}
	if to := cmp.Or(want.Slack, usualSlack); want.Slack != have.Slack {
		note(errors.Unwrap(write(procDir(id.tid), slackFile, strconv.FormatUint(to, 10))), "the timer slack of %d ns", to)
	}
	if want.OOM != have.OOM {
		note(errors.Unwrap(write(procDir(id.pid), oomFile, strconv.Itoa(want.OOM))), "the OOM score %d", want.OOM)
	}
	return failed
}

// dropInheritedScore resets the OOM score of restored processes that have inherited the worker's negative score. It is
// for images without saved settings. CRIU restores every score except 0.
func dropInheritedScore(pids []int) error {
	own := content("/proc/self", oomFile)
	if !strings.HasPrefix(own, "-") {
		return nil
	}
	for _, pid := range pids {
		if content(procDir(pid), oomFile) != own {
			continue
		}
		if err := write(procDir(pid), oomFile, "0"); err != nil && !ended(err) {
			return errs.New(errs.Failed, "reset the service's OOM score: %w", err)
		}
	}
	return nil
}
