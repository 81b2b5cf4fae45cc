package criu

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
)

// logSocketNames returns a tree's log sockets, such as its connection to the journal, in the format of CRIU's --external.
// CRIU dumps such a socket without its peer.
func logSocketNames(logSockets []engine.Outlet) (names []string) {
	for _, o := range logSockets {
		names = append(names, fmt.Sprintf("unix[%d]", o.Inode))
	}
	return names
}

// connectLogSockets reconnects a tree's log sockets to the services of this host. The result is keyed as CRIU's --inherit-fd
// expects.
func connectLogSockets(logSockets []engine.Outlet) (sockets map[string]*os.File, err error) {
	sockets = map[string]*os.File{}
	for _, o := range logSockets {
		if o.Greeting == "" {
			// CRIU connects a datagram socket by its peer's path. With an inherited one, the restore would hang.
			continue
		}
		s, err := connectLogSocket(o)
		if err != nil {
			closeFiles(sockets)
			return nil, errs.New(errs.Unavailable, "connect the service to %s of this host: %w", o.Path, err).WithNext("see whether its service runs")
		}
		sockets[fmt.Sprintf("socket:[%d]", o.Inode)] = s
	}
	return sockets, nil
}

func connectLogSocket(o engine.Outlet) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	s := os.NewFile(uintptr(fd), o.Path)
	err = unix.Connect(fd, &unix.SockaddrUnix{Name: o.Path})
	if err == nil {
		_, err = unix.Write(fd, []byte(o.Greeting))
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func closeFiles(files map[string]*os.File) {
	for _, f := range files {
		f.Close()
	}
}
