package doctor

import (
	"context"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// walk reads each process's descriptors and mappings from /proc, once, and hands each to the topic that it concerns.
// It skips processes that exit meanwhile, and fails with engine.ErrGone if the root does.
func (in *inspection) walk(ctx context.Context, root int) error {
	for i := range in.tree.Procs {
		if err := ctx.Err(); err != nil {
			return err
		}
		p := &in.tree.Procs[i]
		switch err := in.process(p); {
		case check.IsGone(err) && p.Pid != root:
		case check.IsGone(err):
			return errs.New(errs.NotFound, "%w: %w", engine.ErrGone, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// process examines one process with its descriptors, mappings and working directory.
func (in *inspection) process(p *check.Process) error {
	if walk, err := in.processes.Note(p); !walk {
		return err
	}
	if err := in.descriptors(p); err != nil {
		return err
	}
	if err := in.mappings(p); err != nil {
		return err
	}
	in.processes.NoteSharedCode(p)
	in.files.NoteWorkingDirectory(p)
	return nil
}

// descriptors examines each open file descriptor of a process.
func (in *inspection) descriptors(p *check.Process) error {
	fds, err := proc.DescriptorNames(p.Pid)
	if err != nil {
		return err
	}
	for _, fd := range fds {
		link := proc.Path(p.Pid, "fd/"+fd)
		path, err := os.Readlink(link)
		if err != nil {
			continue // closed meanwhile
		}
		if isOpenSocket(link, path) { // reading its fdinfo would keep it open for a moment
			in.sockets.NoteSocket(p, fd, path)
			continue
		}
		info := check.FDInfo(p.Pid, fd)
		in.locks.NoteDescriptor(p, fd, path, info)
		in.descriptor(p, fd, link, path, info)
	}
	return nil
}

// isOpenSocket reports whether a link in /proc/PID/fd with the target path is a socket's descriptor without O_PATH.
func isOpenSocket(link, path string) bool {
	var st unix.Stat_t
	return strings.HasPrefix(path, "socket:") && unix.Lstat(link, &st) == nil && st.Mode&unix.S_IRUSR != 0
}

// descriptor hands one descriptor to its topic. link is /proc/PID/fd/N, path is that link's target, and info is the
// content of /proc/PID/fdinfo/N.
func (in *inspection) descriptor(p *check.Process, fd, link, path, info string) {
	kind, _, _ := strings.Cut(path, ":")
	switch {
	case suspectPathOnly(in.tree, p, link, path, info):
	case suspectKernelFile(in.tree, p, link, path):
	case kind == "socket":
		in.sockets.NoteSocket(p, fd, path)
	case kind == "pipe":
		in.sockets.NotePipe(p, fd, path, info)
		suspectPackets(in.tree, p, info)
	case path == "anon_inode:[pidfd]":
		suspectPidfd(in.tree, p, fd, info)
	case path == "anon_inode:inotify":
		in.anonymous.NoteInotify(p, fd)
	case kind == "anon_inode":
		if n, _ := strconv.Atoi(fd); !inject.IsMarked(p.Pid, n, path) { // the dump closes descriptors that drover itself put there
			in.anonymous.Note(p, path)
		}
	case strings.HasPrefix(path, "/") && path != "/dev/mqueue" && check.IsOn(link, mqueue.Magic):
		in.ipc.NoteQueue(p, link, path)
	case strings.HasPrefix(path, "/"):
		in.opened(p, link, path, info)
	}
}

// opened examines a descriptor of a device, file, directory or FIFO.
func (in *inspection) opened(p *check.Process, link, path, info string) {
	var st unix.Stat_t
	if unix.Stat(link, &st) != nil {
		return // closed meanwhile
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFCHR, unix.S_IFBLK:
		in.files.SuspectCovered(p, link, path)
		in.devices.Note(p, link, path, info, st)
	case unix.S_IFREG, unix.S_IFDIR, unix.S_IFIFO:
		flags := check.FlagsIn(info)
		if st.Mode&unix.S_IFMT == unix.S_IFIFO {
			suspectPackets(in.tree, p, info)
		}
		noteSeals(in.tree, path, st.Mode)
		in.files.NoteDescriptor(p, link, path, st, flags)
	}
}

// mappings inspects a process's mapped files. It goes through map_files, which leads to the mapped inode even if the
// path has changed.
func (in *inspection) mappings(p *check.Process) error {
	return proc.EachMapping(p.Pid, func(m proc.Mapping) {
		path := m.Path
		switch {
		case strings.HasPrefix(path, "/SYSV"):
			in.ipc.NoteSegment(p, path)
		case strings.HasPrefix(path, "/secretmem"):
			in.anonymous.Note(p, "secretmem")
		case strings.HasPrefix(path, "/dmabuf"):
			in.anonymous.Note(p, "dmabuf")
		case strings.HasPrefix(path, "anon_inode:"):
			in.anonymous.Note(p, path)
		case isMappedTCP(p.Pid, m):
			in.sockets.SuspectMappedTCP(p)
		case strings.HasPrefix(path, "/"):
			link := proc.Path(p.Pid, "map_files/"+m.Span())
			var st unix.Stat_t
			if unix.Stat(link, &st) != nil {
				return // unmapped meanwhile
			}
			switch st.Mode & unix.S_IFMT {
			case unix.S_IFREG:
				in.locks.NoteMapping(p, path)
				noteSeals(in.tree, path, st.Mode)
				in.files.Note(p, link, path, st, fileOpening{Mapped: true, Writes: m.WritesFile()})
			case unix.S_IFCHR, unix.S_IFBLK:
				in.files.SuspectCovered(p, link, path)
				in.devices.Note(p, link, path, "", st)
			}
		}
	})
}
