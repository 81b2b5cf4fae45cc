package tasks

import (
	"maps"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

const atWorkingDirectory = 1<<64 + unix.AT_FDCWD

// descriptorTable follows the descriptors of a fork while its list is written, to know the numbers that the kernel will choose.
type descriptorTable struct {
	list         *CallList
	open         map[int]bool
	lowest       int // no free number is below it
	file, socket int // Place.File and Place.Socket, under numbers that the fork does not need
}

// take returns the number that the next new descriptor gets.
func (t *descriptorTable) take() int {
	for t.open[t.lowest] {
		t.lowest++
	}
	t.open[t.lowest] = true
	return t.lowest
}

// create adds a call that returns a new descriptor.
func (t *descriptorTable) create(number uint64, args ...uint64) int {
	fd := t.take()
	t.list.expect(uint64(fd), number, args...)
	return fd
}

func (t *descriptorTable) close(fd int) {
	t.list.do(unix.SYS_CLOSE, uint64(fd))
	delete(t.open, fd)
	t.lowest = min(t.lowest, fd)
}

func (t *descriptorTable) duplicate(from, to int, closeOnExec bool) {
	flags := uint64(0)
	if closeOnExec {
		flags = unix.O_CLOEXEC
	}
	t.list.expect(uint64(to), unix.SYS_DUP3, uint64(from), uint64(to), flags)
	t.open[to] = true
}

func (t *descriptorTable) setFlag(d image.ForkDescriptor) {
	flags := uint64(0)
	if d.CloseOnExec {
		flags = unix.FD_CLOEXEC
	}
	t.list.do(unix.SYS_FCNTL, uint64(d.FD), unix.F_SETFD, flags)
}

// spareNumbers returns a function that yields numbers which neither a fork nor its parent has.
func spareNumbers(parent *image.Origin, f *image.Fork, others ...int) func() int {
	next, own := -1, f.Descriptors
	return func() int {
		for {
			next++
			for len(own) > 0 && own[0].FD < next {
				own = own[1:]
			}
			if _, theirs := parent.CloseOnExec[next]; !theirs && (len(own) == 0 || own[0].FD != next) && !slices.Contains(others, next) {
				return next
			}
		}
	}
}

// HasRoom reports whether a fork can be given its descriptors under its parent's limit.
func HasRoom(parent *image.Origin, f *image.Fork) bool {
	const helpers = 16
	limit := parent.Limits[unix.RLIMIT_NOFILE][0]
	return uint64(len(parent.CloseOnExec)+2*len(f.Descriptors)+helpers) < limit &&
		(len(f.Descriptors) == 0 || uint64(f.Descriptors[len(f.Descriptors)-1].FD) < limit)
}

// inheritDescriptors gives a fork's inherited open files their numbers, and closes all others of the parent.
func (s *Script) inheritDescriptors(l *CallList, parent *image.Origin, f *image.Fork) *descriptorTable {
	spare := spareNumbers(parent, f, s.place.File, s.place.Socket)
	t := &descriptorTable{list: l, open: map[int]bool{}, file: spare(), socket: spare()}
	t.duplicate(s.place.File, t.file, false)
	t.duplicate(s.place.Socket, t.socket, false)
	moved := map[int]int{} // a spare number for each descriptor of the parent whose file gets another one
	for _, d := range f.Descriptors {
		if _, has := moved[d.Parent]; d.Parent == d.FD {
			if t.open[d.FD] = true; d.CloseOnExec != parent.CloseOnExec[d.FD] {
				t.setFlag(d)
			}
		} else if d.Parent >= 0 && !has {
			moved[d.Parent] = spare()
			t.duplicate(d.Parent, moved[d.Parent], false)
		}
	}
	from := 0
	for _, fd := range slices.Sorted(maps.Keys(t.open)) {
		if from < fd {
			l.do(unix.SYS_CLOSE_RANGE, uint64(from), uint64(fd-1))
		}
		from = fd + 1
	}
	l.do(unix.SYS_CLOSE_RANGE, uint64(from), math.MaxUint32)
	for _, d := range f.Descriptors {
		if d.Parent >= 0 && d.Parent != d.FD {
			t.duplicate(moved[d.Parent], d.FD, d.CloseOnExec)
		}
	}
	for _, fd := range slices.Sorted(maps.Values(moved)) {
		t.close(fd)
	}
	return t
}

// openDescriptors gives a fork its own open files, and closes the script's.
func (s *Script) openDescriptors(l *CallList, t *descriptorTable, f *image.Fork) {
	const signalSetSize = 8
	for _, d := range f.Descriptors {
		var fd int
		switch {
		case d.Parent >= 0:
			continue
		case d.File != nil:
			fd = t.create(unix.SYS_OPENAT, atWorkingDirectory, s.bytes([]byte(d.File.Name)), d.File.Flags&^(unix.O_CREAT|unix.O_TRUNC))
			if d.File.Position != 0 {
				l.expect(d.File.Position, unix.SYS_LSEEK, uint64(fd), d.File.Position, unix.SEEK_SET)
			}
		case d.Signalfd != nil:
			fd = t.create(unix.SYS_SIGNALFD4, ^uint64(0), s.words(d.Signalfd.Signals), signalSetSize, d.Signalfd.Flags&unix.O_NONBLOCK)
		default:
			t.duplicate(t.file, d.FD, false) // a placeholder
			continue
		}
		if fd != d.FD {
			t.duplicate(fd, d.FD, d.CloseOnExec)
			t.close(fd)
		} else if d.CloseOnExec {
			t.setFlag(d)
		}
	}
	s.takeCarried(l, t, s.place.Carried[f.Pid()])
	t.close(t.file)
	t.close(t.socket)
}
