package inject

import (
	"math"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel has no lock that keeps other programs from forking while the pid counter is set. But a program that has no
// CPU cannot fork. So for those microseconds a real-time thread spins on each CPU, and yields only to the threads that
// hurry has given the same priority.

const (
	// maxCPUs bounds the number of spinners, whose ids must fit below the tree's in a new pid namespace.
	maxCPUs = 128
	// A spinner is awaited for startWithin when it is new, and for arriveWithin in each round.
	startWithin, arriveWithin = 50 * time.Millisecond, 3 * time.Millisecond
	// spinAtMost ends a round in which the clone waits for a program that has lost its CPU.
	spinAtMost = 5 * time.Millisecond

	futexWait, futexWake = 128, 129 // FUTEX_WAIT_PRIVATE and FUTEX_WAKE_PRIVATE
	closedRound          = math.MaxUint32
)

// spinners keep ordinary programs off the CPUs that this process may use. They do nothing without the permission for a
// real-time priority. Only one goroutine may call the methods.
type spinners struct {
	round uint32   // a futex; even while the CPUs are occupied
	seen  []uint32 // the last round that each spinner has seen: 0 before its start, and closedRound after its end
}

// startSpinners starts a sleeping thread on each CPU. The caller must call close.
func startSpinners() *spinners {
	s := &spinners{round: 1}
	var allowed unix.CPUSet
	if unix.SchedGetaffinity(0, &allowed) != nil || allowed.Count() > maxCPUs {
		return s
	}
	s.seen = make([]uint32, allowed.Count())
	for cpu, rest := 0, s.seen; len(rest) > 0; cpu++ {
		if !allowed.IsSet(cpu) {
			continue
		}
		var only unix.CPUSet
		only.Set(cpu)
		go func(seen *uint32) {
			runtime.LockOSThread() // never unlocked, so that the thread ends
			s.run(&only, seen)
		}(&rest[0])
		rest = rest[1:]
	}
	return s
}

// awaitStart waits until each spinner is on its CPU, or has given up.
func (s *spinners) awaitStart() {
	begun := time.Now()
	for i := range s.seen {
		for atomic.LoadUint32(&s.seen[i]) == 0 && time.Since(begun) < startWithin {
			nap()
		}
	}
}

// occupy returns when the spinners have the CPUs. The calling thread must be in a hurry, and must call release soon.
func (s *spinners) occupy() {
	round := s.round + 1
	s.announce(round)
	begun := time.Now()
	for i := range s.seen {
		for time.Since(begun) < arriveWithin {
			// A spinner that has missed a whole round shares its CPU with a higher priority, and is not awaited.
			if seen := atomic.LoadUint32(&s.seen[i]); seen >= round || seen < round-2 {
				break
			}
			_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
		}
	}
}

func (s *spinners) release() { atomic.AddUint32(&s.round, 1) }

func (s *spinners) close() { s.announce(closedRound) }

func (s *spinners) announce(round uint32) {
	atomic.StoreUint32(&s.round, round)
	_, _, _ = unix.RawSyscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&s.round)), futexWake, maxCPUs)
}

// run is the life of a spinner. To Go's scheduler all of it is one system call, because a real-time thread must never
// wait there for a thread that it keeps from running. So run must not grow its stack or call the race detector, as
// package atomic would. The system calls order its reads and writes.
//
//go:nosplit
//go:norace
func (s *spinners) run(cpu *unix.CPUSet, seen *uint32) {
	var ordinary unix.SchedAttr
	entersyscall()
	_, _, failed := syscall.RawSyscall6(unix.SYS_SCHED_SETATTR, 0, uintptr(unsafe.Pointer(&hurried)), 0, 0, 0, 0)
	if failed == 0 {
		_, _, failed = syscall.RawSyscall6(unix.SYS_SCHED_SETAFFINITY, 0, unsafe.Sizeof(*cpu), uintptr(unsafe.Pointer(cpu)), 0, 0, 0)
	}
	for round := s.round; failed == 0 && round != closedRound; round = s.round {
		*seen = round
		for begun := rawClock(); round%2 == 0 && s.round == round && rawClock()-begun < spinAtMost; {
			_, _, _ = syscall.RawSyscall6(unix.SYS_SCHED_YIELD, 0, 0, 0, 0, 0, 0)
		}
		_, _, _ = syscall.RawSyscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&s.round)), futexWait, uintptr(round), 0, 0, 0)
	}
	*seen = closedRound
	_, _, _ = syscall.RawSyscall6(unix.SYS_SCHED_SETATTR, 0, uintptr(unsafe.Pointer(&ordinary)), 0, 0, 0, 0)
	exitsyscall()
}

// rawClock reads the monotonic clock without Go's runtime.
//
//go:nosplit
//go:norace
func rawClock() time.Duration {
	var now unix.Timespec
	_, _, _ = syscall.RawSyscall6(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&now)), 0, 0, 0, 0)
	return time.Duration(now.Sec)*time.Second + time.Duration(now.Nsec)
}

// The runtime keeps these two functions available to other modules.

//go:linkname entersyscall runtime.entersyscall
func entersyscall()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
