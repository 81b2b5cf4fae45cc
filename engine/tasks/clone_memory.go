package tasks

import (
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// userEnd is the end of the address space, unless a program asks for more.
const userEnd = 1<<47 - image.PageSize

// Of userfaultfd(2). The features are those that CRIU asks for: events for fork, mremap, madvise and munmap.
const (
	uffdAPI, uffdRegister    = 0xc018aa3f, 0xc020aa00
	uffdVersion, uffdMissing = 0xaa, 1
	uffdFeatures             = 1<<1 | 1<<2 | 1<<3 | 1<<6
)

// setMemory turns the mappings that a fork has got from its parent into its own.
func (s *Script) setMemory(l *CallList, t *descriptorTable, parent *image.Origin, f *image.Fork) {
	// The script's size is not known yet. Nothing else is near it.
	kept := slices.Concat(s.place.Vdso, parent.Kernels, []image.Range{{Start: s.place.Address - image.PageSize, End: s.place.Address + PagesAt}})
	inherited, anonymous := make([]image.Range, 0, len(f.Mappings)), []image.Range(nil)
	for _, m := range f.Mappings {
		if m.Inherited {
			inherited = append(inherited, m.Range)
		} else if m.File == nil && m.Flags&unix.MAP_DROPPABLE == 0 {
			anonymous = append(anonymous, m.Range)
		}
	}
	inherited = image.Joined(inherited)
	sharing := s.keptAnonymous(parent, f)
	if len(sharing) > 0 { // until the registration, khugepaged could put zeros where pages are missing
		l.do(unix.SYS_PRCTL, unix.PR_SET_THP_DISABLE, 1)
		defer l.do(unix.SYS_PRCTL, unix.PR_SET_THP_DISABLE, s.place.NoHugePages&1, s.place.NoHugePages&^1)
	}
	_, others := image.Parted([]image.Range{{End: userEnd}}, image.Joined(slices.Concat(kept, inherited, sharing)))
	for _, r := range others {
		l.do(unix.SYS_MUNMAP, r.Start, r.End-r.Start)
	}
	written, _ := image.Parted(parent.Written, inherited)
	_, foreign := image.Parted(written, f.Inherited) // the parent has changed them since the fork
	_, unshared := image.Parted(sharing, s.place.Shared[f.Pid()])
	l.advise(slices.Concat(foreign, unshared), unix.MADV_DONTNEED)
	if len(f.Pages.Ranges) > 0 {
		s.Pages = append(s.Pages, f.Pages.File)
	}
	pages := f.Pages.Ranges
	for _, m := range f.Mappings {
		for len(pages) > 0 && pages[0].End <= m.Start {
			pages = pages[1:]
		}
		if len(sharing) > 0 && sharing[0].Start == m.Start {
			if end := sharing[0].End; end < m.End {
				l.expect(m.Start, unix.SYS_MREMAP, m.Start, end-m.Start, m.End-m.Start)
			}
			sharing = sharing[1:]
			continue
		}
		var own []image.Range
		if len(pages) > 0 && pages[0].Start < m.End {
			own, _ = image.Parted([]image.Range{m.Range}, pages)
		}
		s.setMapping(l, t, m, own)
	}
	const stackAt, auxvAndProgram, size = image.SectionStack, 0xffffffff << 32, 13 * 8 // struct prctl_mm_map
	n := f.Sections
	l.do(unix.SYS_PRCTL, unix.PR_SET_MM, unix.PR_SET_MM_MAP, s.words(n[0], n[1], n[2], n[3], n[5], n[6], n[stackAt], n[7], n[8], n[9], n[10], 0, auxvAndProgram), size)
	s.register(l, t, f.Pid(), image.Joined(anonymous))
}

// setMapping creates a mapping unless it is inherited, and reads the fork's own pages into it.
func (s *Script) setMapping(l *CallList, t *descriptorTable, m image.ForkMapping, own []image.Range) {
	size, protection := m.End-m.Start, m.Protection
	if len(own) > 0 {
		protection = unix.PROT_READ | unix.PROT_WRITE
	}
	switch {
	case m.Inherited && protection != m.Protection:
		l.do(unix.SYS_MPROTECT, m.Start, size, protection)
	case m.Inherited:
	case m.File == nil:
		l.expect(m.Start, unix.SYS_MMAP, m.Start, size, protection, m.Flags|unix.MAP_FIXED_NOREPLACE, ^uint64(0))
	default:
		fd := t.create(unix.SYS_OPENAT, atWorkingDirectory, s.bytes([]byte(m.File.Name)), m.Access)
		l.expect(m.Start, unix.SYS_MMAP, m.Start, size, protection, m.Flags|unix.MAP_FIXED_NOREPLACE, uint64(fd), m.Offset)
		t.close(fd)
	}
	for _, r := range own {
		const most = 1 << 30 // one call reads less than 2 GiB
		for at := r.Start; at < r.End; at += most {
			n := min(most, r.End-at)
			l.expect(n, unix.SYS_PREAD64, uint64(t.file), at, n, PagesAt+s.pageSize)
			s.pageSize += n
		}
	}
	if protection != m.Protection {
		l.do(unix.SYS_MPROTECT, m.Start, size, m.Protection)
	}
	for advice := range uint64(64) {
		if !m.Inherited && m.Advice&(1<<advice) != 0 {
			l.do(unix.SYS_MADVISE, m.Start, size, advice)
		}
	}
}

// register gives a fork's anonymous memory a userfaultfd, and sends that away with the pid.
func (s *Script) register(l *CallList, t *descriptorTable, pid int, anonymous []image.Range) {
	const pidSize, rightsSize, rightsRoom = 4, 20, 24
	fd := t.create(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK)
	l.do(unix.SYS_IOCTL, uint64(fd), uffdAPI, s.words(uffdVersion, uffdFeatures, 0))
	for _, r := range anonymous {
		l.do(unix.SYS_IOCTL, uint64(fd), uffdRegister, s.words(r.Start, r.End-r.Start, uffdMissing, 0))
	}
	vector := s.words(s.words(uint64(pid)), pidSize)
	rights := s.words(rightsSize, unix.SOL_SOCKET|unix.SCM_RIGHTS<<32, uint64(fd))
	l.expect(pidSize, unix.SYS_SENDMSG, uint64(t.socket), s.words(0, 0, vector, 1, rights, rightsRoom, 0), unix.MSG_NOSIGNAL)
	t.close(fd)
}
