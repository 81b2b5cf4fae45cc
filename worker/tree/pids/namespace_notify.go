package pids

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// notifySocket is where systemd receives the messages of sd_notify(3). Some services repeat their pid there at each
// reload, as MAINPID=. systemd trusts root, so with a pid from the namespace it would supervise and stop an unrelated
// process. Therefore a socket of the init is mounted over this path for the tree, and the init forwards the messages
// with the host's pids.

const notifySocket = "/run/systemd/notify"

// listenForNotes makes the init's notification socket at a path.
func listenForNotes(path string) (*os.File, error) {
	_ = os.Remove(path) // of an earlier tree
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), path)
	at := &unix.SockaddrUnix{Name: osfile.Path(dir, filepath.Base(path))} // socket paths are limited in length
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PASSCRED, 1), unix.Bind(fd, at), unix.Chmod(path, 0o777)); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return socket, nil
}

// passNotesOn sends systemd each message in the name of its sender, with its descriptors.
func passNotesOn() {
	const longest, maxFDs = 4096, 253 // the limits of systemd and of the kernel
	text, control := make([]byte, longest), make([]byte, unix.CmsgSpace(unix.SizeofUcred)+unix.CmsgSpace(4*maxFDs))
	systemd := &unix.SockaddrUnix{Name: fmt.Sprintf("/proc/self/fd/%d%s", rootFD, notifySocket)}
	for {
		n, m, flags, _, err := unix.Recvmsg(notesFD, text, control, unix.MSG_CMSG_CLOEXEC)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return
		}
		if flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) == 0 {
			_ = unix.Sendmsg(notesFD, withHostPids(text[:n], onHost), control[:m], systemd, 0) // its sender may have ended
		}
		parts, _ := unix.ParseSocketControlMessage(control[:m]) // the kernel has written them
		for _, part := range parts {
			fds, _ := unix.ParseUnixRights(&part) // fails for the part with the credentials
			for _, fd := range fds {
				unix.Close(fd)
			}
		}
	}
}

// withHostPids translates a message's MAINPID=. It leaves the line out if there is no such process.
func withHostPids(message []byte, translate func(int) int) (out []byte) {
	for line := range bytes.Lines(message) {
		number, names := bytes.CutPrefix(line, []byte("MAINPID="))
		if !names {
			out = append(out, line...)
		} else if pid, err := strconv.Atoi(string(bytes.TrimSpace(number))); err == nil && translate(pid) > 0 {
			out = fmt.Appendf(out, "MAINPID=%d\n", translate(pid))
		}
	}
	return out
}

// onHost returns the pid that the host's /proc has for a process of this namespace, or 0.
func onHost(inner int) (pid int) {
	pidfd, err := unix.PidfdOpen(inner, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(pidfd)
	fd, err := unix.Openat(rootFD, fmt.Sprintf("proc/self/fdinfo/%d", pidfd), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	info := os.NewFile(uintptr(fd), "fdinfo")
	defer info.Close()
	text, _ := io.ReadAll(info) // after an error no pid is found
	_, rest, _ := bytes.Cut(text, []byte("\nPid:"))
	_, _ = fmt.Sscan(string(rest), &pid)
	return pid
}
