package execs

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/execwire"
)

// streams are the worker's ends of a command's standard streams. With a terminal, in and out are its master, and err is
// nil.
type streams struct {
	in, out, err *os.File
	terminal     bool
}

func (s *session) openPipes() (err error) {
	if s.files[0], s.streams.in, err = os.Pipe(); err != nil {
		return err
	}
	if s.streams.out, s.files[1], err = os.Pipe(); err != nil {
		return err
	}
	if s.streams.err, s.files[2], err = os.Pipe(); err != nil || s.isCopy {
		return err
	}
	// The reaper holds the input open too. Else the worker's death would look like the input's end.
	return control(s.streams.in, func(fd int) (err error) {
		s.files[inputFD], err = os.OpenFile("/proc/self/fd/"+strconv.Itoa(fd), os.O_WRONLY, 0)
		return err
	})
}

func (s *session) openTerminal(size execwire.Size) error {
	master, err := openMaster(s.files[rootFD])
	if err != nil {
		return err
	}
	s.streams = streams{in: master, out: master, terminal: true}
	s.streams.resize(size)
	return control(master, func(fd int) error {
		if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
			return os.NewSyscallError("unlock the terminal", err)
		}
		slave, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCGPTPEER, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC)
		if errno != 0 {
			return os.NewSyscallError("open the terminal", errno)
		}
		f := os.NewFile(slave, "terminal")
		s.files[0], s.files[1], s.files[2] = f, f, f
		return nil
	})
}

// openMaster creates a pseudo-terminal and returns its master. It prefers the tree's /dev/ptmx to the host's, so that
// the command can find its terminal by name.
func openMaster(root *os.File) (*os.File, error) {
	const flags = os.O_RDWR | unix.O_NOCTTY
	fd, err := unix.Openat2(int(root.Fd()), "dev/ptmx", &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err == nil {
		defer unix.Close(fd)
		var st unix.Stat_t
		if unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFCHR && st.Rdev == unix.Mkdev(5, 2) { // the tree may have put anything there
			if f, err := os.OpenFile("/proc/self/fd/"+strconv.Itoa(fd), flags, 0); err == nil {
				return f, nil
			}
		}
	}
	return os.OpenFile("/dev/ptmx", flags, 0)
}

func (s streams) resize(to execwire.Size) {
	if s.terminal {
		_ = control(s.in, func(fd int) error { // it fails once the command has ended
			return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: to.Rows, Col: to.Columns})
		})
	}
}

// control calls do with a file's descriptor. Unlike Fd, it leaves the file so that Close interrupts a read.
func control(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = do(int(fd)) })
	return errors.Join(err, failed)
}
