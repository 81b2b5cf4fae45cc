package socktab

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Renamed returns the path at which clients reach a unix socket, if its address no longer leads there, and otherwise "".
// Servers such as HAProxy and ssh bind a temporary name, and then rename or link it. fd is a descriptor of the socket in
// this process, and pid a process that sees the files as its clients do.
func Renamed(pid, fd int) string {
	address, _ := unix.Getsockname(fd) // a socket without a name has no file
	bound, isUnix := address.(*unix.SockaddrUnix)
	if !isUnix || !path.IsAbs(bound.Name) || isConnection(fd) {
		return ""
	}
	const siocUnixFile = unix.SIOCPROTOPRIVATE
	file, err := unix.IoctlRetInt(fd, siocUnixFile)
	if err != nil {
		return ""
	}
	defer unix.Close(file)
	var own unix.Stat_t
	if unix.Fstat(file, &own) != nil || own.Nlink == 0 {
		return ""
	}
	root, err := os.Open(proc.Path(pid, "root"))
	if err != nil {
		return ""
	}
	defer root.Close()
	if leadsTo(root, bound.Name, own) {
		return ""
	}
	now, _ := os.Readlink(osfile.FDPath(file)) // an empty path leads nowhere
	if first, isUnlinked := strings.CutSuffix(now, " (deleted)"); isUnlinked {
		return otherLink(root, path.Dir(first), own)
	}
	return now
}

// TakenPaths returns those of the paths at which a socket of the caller's network listens. It ignores the sockets for whose inodes
// isSpared is true.
func TakenPaths(paths []string, isSpared func(inode uint32) bool) (taken []string) {
	if len(paths) == 0 {
		return nil
	}
	bound, _ := BoundUnix(proc.ThisThread) // a kernel without that table has no such sockets
	described, _ := ListUnix()             // without this one, only the bound names count
	for _, name := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		takes := func(s Bound) bool {
			return s.Listening && (s.Name == name || described[s.Inode].isAt(name)) && !isSpared(s.Inode)
		}
		if slices.ContainsFunc(bound, takes) {
			taken = append(taken, name)
		}
	}
	return taken
}

// isAt reports whether clients reach a stream socket at a path, whichever name it was bound to.
func (s Unix) isAt(name string) bool {
	var st unix.Stat_t
	if s.File == 0 || unix.Stat(name, &st) != nil || uint32(st.Ino) != s.File {
		return false
	}
	// The device would tell the file system, but stat gives another one on btrfs and overlayfs. So this asks whether the file has a
	// socket. The wrong kind of client is refused before that socket notices.
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return errors.Is(unix.Connect(fd, &unix.SockaddrUnix{Name: name}), unix.EPROTOTYPE)
}

func isConnection(fd int) bool {
	kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE) // every socket has these options
	listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
	_, unconnected := unix.Getpeername(fd)
	return kind != unix.SOCK_DGRAM && listens == 0 && unconnected == nil
}

func openIn(root *os.File, name string, flags uint64) (int, error) {
	return unix.Openat2(int(root.Fd()), name, &unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
}

func leadsTo(root *os.File, name string, file unix.Stat_t) bool {
	fd, err := openIn(root, name, unix.O_PATH)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	return unix.Fstat(fd, &st) == nil && st.Dev == file.Dev && st.Ino == file.Ino
}

// otherLink returns the path of a socket file in a directory, or "".
func otherLink(root *os.File, directory string, file unix.Stat_t) string {
	fd, err := openIn(root, directory, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return ""
	}
	dir := os.NewFile(uintptr(fd), directory)
	defer dir.Close()
	entries, _ := dir.ReadDir(-1) // it returns those that it could read
	for _, e := range entries {
		if name := path.Join(directory, e.Name()); e.Type() == os.ModeSocket && leadsTo(root, name, file) {
			return name
		}
	}
	return ""
}
