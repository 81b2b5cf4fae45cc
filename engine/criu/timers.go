package criu

import (
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// CRIU gets a timerfd wrong in three ways (timerfd_arm in criu/pie/restorer.c):
//
//   - The kernel restarts a periodic timer only when it is read. One that has expired shows no time left, which disarms
//     its copy.
//   - An absolute timer is set up to a second early, and fires even if it was disarmed.
//   - A timer for a time of day is late by as long as the tree did not run.

// setTicks is TFD_IOC_SET_TICKS.
const setTicks = 0x40085400

var never unix.Timespec

func forTimeOfDay(t image.Timer) bool {
	return t.Flags&unix.TFD_TIMER_ABSTIME != 0 && t.Clock == unix.CLOCK_REALTIME
}

// needsRereading reports whether the image may not tell when the timer is due.
func needsRereading(t image.Timer) bool { return t.Spec.Value == never || forTimeOfDay(t) }

// rereadTimer updates t from the frozen tree's timer. Asking for the time left restarts an expired periodic timer and
// counts the periods that have passed, as the tree's next read would.
func rereadTimer(fd int, t *image.Timer) error {
	for range 100 { // until it has not expired between the two questions
		before, err := ticksOf(fd)
		if err != nil {
			return err
		}
		if err := unix.TimerfdGettime(fd, &t.Spec); err != nil {
			return err
		}
		t.ReadAt = time.Now().UnixNano()
		if t.Ticks, err = ticksOf(fd); err != nil || t.Ticks == before {
			return err
		}
	}
	return nil // its period is microseconds
}

func ticksOf(fd int) (uint64, error) {
	return strconv.ParseUint(proc.FDInfo(proc.Self, fd).Value("ticks"), 10, 64)
}

func expiredPeriodic(t image.Timer) bool {
	return t.Spec.Value == never && t.Spec.Interval != never && t.Ticks > 0
}

func restoredWrongly(t image.Timer) bool {
	return t.Flags&unix.TFD_TIMER_ABSTIME != 0 || expiredPeriodic(t)
}

// rearm sets a restored timer as it was.
func rearm(fd int, t image.Timer) error {
	spec := t.Spec
	if expiredPeriodic(t) {
		spec.Value = spec.Interval
	}
	if t.Flags&unix.TFD_TIMER_ABSTIME != 0 && spec.Value != never {
		from := unix.NsecToTimespec(t.ReadAt)
		if t.ReadAt == 0 || !forTimeOfDay(t) {
			if err := unix.ClockGettime(t.Clock, &from); err != nil { // the kernel reads it in this time namespace too
				return err
			}
		}
		nsec := from.Nsec + spec.Value.Nsec
		spec.Value = unix.Timespec{Sec: from.Sec + spec.Value.Sec + nsec/1e9, Nsec: nsec % 1e9}
	}
	if err := unix.TimerfdSettime(fd, t.Flags, &spec, nil); err != nil || t.Ticks == 0 {
		return err
	}
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), setTicks, uintptr(unsafe.Pointer(&t.Ticks))); e != 0 {
		return e
	}
	return nil
}
