package wireguard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/network"
)

// This file is the worker's side of the process that serves the link if the kernel has no WireGuard.

const (
	// controlSocket is where wgctrl and wg(8) look for a link that a process serves.
	controlSocket = "/var/run/wireguard/" + LinkName + ".sock"
	// serverWithin bounds the start and the end of that process.
	serverWithin = 20 * time.Second
)

// startServer makes the link as a tap device, and starts the process that serves it.
func (l *Link) startServer(mtu int) error {
	var link *os.File
	err := network.Within(l.NetNS, func() (err error) {
		link, err = createTap(LinkName)
		return err
	})
	if err != nil {
		return unavailable(err)
	}
	defer link.Close()
	if err := os.MkdirAll(filepath.Dir(controlSocket), 0o755); err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe", "keeper", Command, strconv.Itoa(mtu))
	cmd.ExtraFiles = []*os.File{link}
	if err := l.Start(cmd); err != nil {
		return errs.New(errs.Failed, "start the tunnel's process: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), serverWithin)
	defer cancel()
	if !wait.Until(ctx, 2*time.Millisecond, func() bool { return serverPid() != 0 }) {
		_ = cmd.Process.Kill()
		return errs.New(errs.Failed, "the tunnel's process has not opened %s", controlSocket)
	}
	return nil
}

// serverPid returns the process that serves the link, or 0.
func serverPid() int {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	if unix.Connect(fd, &unix.SockaddrUnix{Name: controlSocket}) != nil {
		return 0
	}
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0
	}
	return int(peer.Pid)
}

// ServerHasDied reports whether the process that served the link has ended. No event in the host's network tells that.
func ServerHasDied() bool {
	_, err := os.Stat(controlSocket)
	return err == nil && serverPid() == 0
}

// serverIsCurrent reports whether a process serves the link, and runs this program. An upgrade thus replaces it.
func serverIsCurrent() bool {
	theirs, err := os.Stat(fmt.Sprintf("/proc/%d/exe", serverPid()))
	if err != nil {
		return false
	}
	ours, err := os.Stat("/proc/self/exe")
	return err == nil && os.SameFile(theirs, ours)
}

// stopServer ends the process that serves the link, and waits until its port is free.
func stopServer() error {
	pid := serverPid()
	if pid == 0 {
		return nil
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return errs.Except(err, unix.ESRCH)
	}
	defer unix.Close(fd)
	if err := errs.Except(unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0), unix.ESRCH); err != nil {
		return errs.New(errs.Failed, "end the tunnel's process: %w", err)
	}
	for {
		ended, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(serverWithin.Milliseconds()))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if ended != 1 {
			return errs.New(errs.Failed, "the tunnel's process %d does not end", pid)
		}
		return nil
	}
}
