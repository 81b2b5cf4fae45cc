package tasks

import (
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// WriteScript returns the script that gives a restored process its plain threads and forks.
func WriteScript(f *image.Family, at Place) (*Script, error) {
	const usual = 32 << 10 // bytes for a fork, or for 16 threads
	s := &Script{place: at, ends: map[uint64]*CallList{}}
	s.Memory = make([]byte, 8, usual*(1+len(f.Forks)+len(f.Threads)/16)) // the first word is the Gate
	own := s.newList(nil, nil)
	if len(f.Forks) > 0 {
		// Until a fork has a userfaultfd of its own, it lacks the memory that rseq writes to.
		s.setRseq(own, f.Process.Rseq, rseqUnregister)
		withheld := s.withheld(f)
		own.advise(withheld, unix.MADV_DONTFORK)
		for i := range f.Forks {
			s.addFork(own, &f.Process, &f.Forks[i])
		}
		own.advise(withheld, unix.MADV_DOFORK)
		s.setRseq(own, f.Process.Rseq, 0)
	}
	for i := range f.Threads {
		s.addThread(own, f.Pid, &f.Threads[i], nil)
	}
	if s.finish(own); len(s.Memory) > PagesAt {
		return nil, errors.New("its lists of system calls are too long")
	}
	return s, nil
}

func (l *CallList) advise(all []image.Range, advice uint64) {
	for _, r := range all {
		l.do(unix.SYS_MADVISE, r.Start, r.End-r.Start, advice)
	}
}

// clone adds the call that creates a task with its own list.
func (s *Script) clone(creator, l *CallList, flags, signal uint64) {
	const size = 11 * 8 // of struct clone_args
	tid := uint64(l.Thread.Tid)
	args := s.words(flags, 0, 0, 0, signal, 0, 0, 0, s.words(tid), 1, 0)
	creator.expect(tid, unix.SYS_CLONE3, args, size, s.finish(l))
}

// addThread adds a thread. fork is nil for one of the family's process.
func (s *Script) addThread(creator *CallList, pid int, t *image.Thread, fork *image.Fork) {
	l := s.newList(t, nil)
	s.setThread(l, pid, t)
	s.setCredentials(l, t, fork, 0)
	s.clone(creator, l, unix.CLONE_VM|unix.CLONE_FILES|unix.CLONE_FS|unix.CLONE_SIGHAND|unix.CLONE_THREAD|unix.CLONE_SYSVSEM, 0)
}

func (s *Script) addFork(creator *CallList, parent *image.Origin, f *image.Fork) {
	first := &f.Threads[0]
	l := s.newList(first, f)
	table := s.inheritDescriptors(l, parent, f)
	s.setMemory(l, table, parent, f)
	s.openDescriptors(l, table, f)
	s.setProcess(l, parent, f)
	for i := range f.Threads[1:] {
		s.addThread(l, f.Pid(), &f.Threads[i+1], f)
	}
	s.setThread(l, f.Pid(), first)
	s.setFilters(l, f)
	s.clone(creator, l, 0, uint64(unix.SIGCHLD))
}

// setProcess sets what the threads of a fork share, apart from memory and descriptors.
func (s *Script) setProcess(l *CallList, parent *image.Origin, f *image.Fork) {
	const signalSetSize, realTimer = 8, 0
	if f.OwnSession {
		l.expect(uint64(f.Pid()), unix.SYS_SETSID)
	}
	l.expect(anything, unix.SYS_UMASK, uint64(f.Umask))
	for i, action := range f.Actions {
		if action != parent.Actions[i] {
			l.do(unix.SYS_RT_SIGACTION, uint64(i+1), s.words(action[:]...), 0, signalSetSize)
		}
	}
	for resource, limit := range f.Limits {
		if limit != parent.Limits[resource] {
			l.do(unix.SYS_SETRLIMIT, uint64(resource), s.words(limit[:]...))
		}
	}
	for _, info := range f.Signals {
		l.do(unix.SYS_RT_SIGQUEUEINFO, uint64(f.Pid()), uint64(binary.LittleEndian.Uint32(info)), s.bytes(info))
	}
	if f.Alarm != (image.Alarm{}) {
		l.do(unix.SYS_SETITIMER, realTimer, s.words(f.Alarm[:]...))
	}
}
