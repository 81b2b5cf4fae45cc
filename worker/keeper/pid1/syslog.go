package pid1

import (
	"os"

	"golang.org/x/sys/unix"
)

// LogFD is the descriptor from which the program reads syslog messages. It writes each as a line to standard error,
// and sends it to the host's journal if that can take it at once. The socket and its reader are part of the tree and are
// connected to nothing, so they move with it and need nothing of a host.
const LogFD = 4

//nolint:unused // program_GOARCH.s uses them
const (
	messageRoom = 8192 // for a message and its newline; longer ones are cut
	// messagesInTurn is how many messages init reads before it checks for signals again, so that a flood does not delay
	// them. It is more than a socket queues.
	messagesInTurn = 1024

	// The struct sockaddr_un of /run/systemd/journal/dev-log, as little-endian words.
	journalSize = 32
	journal0    = 0x732f6e75722f0001
	journal1    = 0x6a2f646d65747379
	journal2    = 0x642f6c616e72756f
	journal3    = 0x676f6c2d7665
)

// ListenForLog replaces LogFD with a close-on-exec datagram socket bound to path. Call it in the process that will
// execute Program. Each message sends the process SIGCHLD, which wakes init and is not forwarded to the command.
func ListenForLog(path string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return err
	}
	if err := unix.Chmod(path, 0o666); err != nil {
		return err
	}
	for _, set := range [][2]int{{unix.F_SETSIG, int(unix.SIGCHLD)}, {unix.F_SETOWN, os.Getpid()}, {unix.F_SETFL, unix.O_ASYNC}} {
		if _, err := unix.FcntlInt(uintptr(fd), set[0], set[1]); err != nil {
			return err
		}
	}
	return unix.Dup3(fd, LogFD, unix.O_CLOEXEC)
}
