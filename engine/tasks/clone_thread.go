package tasks

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

const rseqUnregister = 1

// setThread sets what each thread has of its own, apart from its context and its credentials.
func (s *Script) setThread(l *CallList, pid int, t *image.Thread) {
	const robustListSize, onStack = 24, 1
	l.expect(uint64(t.Tid), unix.SYS_SET_TID_ADDRESS, t.ClearTid)
	if t.RobustList != 0 {
		l.do(unix.SYS_SET_ROBUST_LIST, t.RobustList, robustListSize)
	}
	if stack := t.SignalStack; stack.Size != 0 {
		l.do(unix.SYS_SIGALTSTACK, s.words(stack.Address, stack.Flags&^onStack, stack.Size))
	}
	l.do(unix.SYS_PRCTL, unix.PR_SET_NAME, s.bytes([]byte(t.Name)))
	// CRIU too goes on if a host refuses these.
	l.expect(anything, unix.SYS_SETPRIORITY, unix.PRIO_PROCESS, 0, uint64(int64(t.Nice)))
	l.expect(anything, unix.SYS_SCHED_SETSCHEDULER, 0, uint64(t.Policy), s.words(uint64(t.Priority)))
	for _, info := range t.Signals {
		l.do(unix.SYS_RT_TGSIGQUEUEINFO, uint64(pid), uint64(t.Tid), uint64(binary.LittleEndian.Uint32(info)), s.bytes(info))
	}
	s.setRseq(l, t.Rseq, 0)
}

func (s *Script) setRseq(l *CallList, r image.Rseq, flags uint64) {
	if r.Address != 0 {
		l.do(unix.SYS_RSEQ, r.Address, uint64(r.Size), flags, uint64(r.Signature))
	}
}

// setCredentials gives a thread its credentials, in the order of CRIU's restore_creds, and what their change resets. The
// thread keeps the capabilities in extra. fork is nil for a thread of a process that CRIU restores.
func (s *Script) setCredentials(l *CallList, t *image.Thread, fork *image.Fork, extra uint64) {
	const keepCapabilities, none = 1 << 2, ^uint64(0) // SECBIT_NO_SETUID_FIXUP
	c := t.Credentials
	var groups []byte
	for _, group := range c.Others {
		groups = binary.LittleEndian.AppendUint32(groups, group)
	}
	l.do(unix.SYS_SETGROUPS, uint64(len(c.Others)), s.bytes(groups))
	l.do(unix.SYS_PRCTL, unix.PR_SET_SECUREBITS, keepCapabilities)
	for _, kind := range []struct {
		set, setFiles uint64
		image.IDs
	}{{unix.SYS_SETRESUID, unix.SYS_SETFSUID, c.Users}, {unix.SYS_SETRESGID, unix.SYS_SETFSGID, c.Groups}} {
		if l.do(kind.set, uint64(kind.Real), uint64(kind.Effective), uint64(kind.Saved)); kind.Files != kind.Effective {
			l.expect(anything, kind.setFiles, uint64(kind.Files))
			l.expect(uint64(kind.Files), kind.setFiles, none)
		}
	}
	// The inheritable and the ambient set may have what the bounding set or the securebits will forbid to add.
	s.setCapabilities(l, s.place.Permitted, s.place.Permitted, c.Inheritable)
	for capability := range uint64(64) {
		if c.Ambient&(1<<capability) != 0 {
			l.do(unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, capability)
		}
		if s.place.Bounding&^c.Bounding&(1<<capability) != 0 {
			l.do(unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, capability)
		}
	}
	l.do(unix.SYS_PRCTL, unix.PR_SET_SECUREBITS, uint64(c.SecureBits))
	s.setCapabilities(l, c.Effective|extra, c.Permitted|extra, c.Inheritable)
	if c.NoNewPrivileges {
		l.do(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1)
	}
	if fork != nil {
		l.do(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, uint64(fork.Dumpable&1)) // 2 cannot be set, and 0 is as safe
	}
	if t.DeathSignal != 0 {
		l.do(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uint64(t.DeathSignal))
	}
}

func (s *Script) setCapabilities(l *CallList, effective, permitted, inheritable uint64) {
	var data []byte
	for _, half := range []int{0, 32} {
		for _, set := range []uint64{effective, permitted, inheritable} {
			data = binary.LittleEndian.AppendUint32(data, uint32(set>>half))
		}
	}
	l.do(unix.SYS_CAPSET, s.words(unix.LINUX_CAPABILITY_VERSION_3), s.bytes(data))
}

// setFilters gives the first thread of a fork its credentials, and then its seccomp filters.
func (s *Script) setFilters(l *CallList, f *image.Fork) {
	const wait, instructionSize = 0, 8 // FUTEX_WAIT
	t := &f.Threads[0]
	if len(f.Filters) == 0 {
		s.setCredentials(l, t, f, 0)
		return
	}
	s.setCredentials(l, t, f, 1<<unix.CAP_SYS_ADMIN)
	// The fork waits here until a tracer has suspended its filters; see Gate.
	l.beforeGate = len(l.calls)
	l.expect(anything, unix.SYS_FUTEX, s.place.Address+Gate, wait, 0)
	for _, filter := range f.Filters {
		program := s.words(uint64(len(filter.Code)/instructionSize), s.bytes(filter.Code))
		l.do(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, filter.Flags, program)
	}
	s.setCapabilities(l, t.Credentials.Effective, t.Credentials.Permitted, t.Credentials.Inheritable)
}
