package sockets

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/thread"
)

// ArrivedPairs is what one tree's images say of its connections.
type ArrivedPairs struct {
	Ends   []PairEnd
	NetNS  string              // as in PairedTree
	queues map[uint32][][]byte // by inode
}

// LoadPairs reads a tree's Unix connections, and their queued data, from its images.
func LoadPairs(images string) (a ArrivedPairs, err error) {
	if a.Ends, err = readPairs(images); err == nil && len(a.Ends) > 0 {
		a.queues, err = image.Queues(images)
	}
	return a, err
}

// PairSockets are the new ends of connections, by the inodes of the old ones.
type PairSockets map[uint32]*os.File

// ConnectPairs recreates the Unix connections between the trees of a set, in the set's network namespace. Call it before any
// of the trees is restored, because the sockets' abstract names must be free. Each tree's restore closes its own ends
// (PairSockets.Pass).
func ConnectPairs(trees []ArrivedPairs) (made PairSockets, err error) {
	ends, queues := map[uint32]PairEnd{}, map[uint32][][]byte{}
	for _, t := range trees {
		for _, e := range t.Ends {
			ends[e.Inode], queues[e.Inode] = e, t.queues[e.Inode]
		}
	}
	if made = (PairSockets{}); len(ends) == 0 {
		return made, nil
	}
	if dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0); err == nil { // changing a thread's user resets this flag
		defer unix.Prctl(unix.PR_SET_DUMPABLE, uintptr(dumpable), 0, 0, 0) //nolint:errcheck // it only allows core dumps
	}
	err = thread.Doomed(trees[0].enterNetwork, enterScratch, func() error {
		for _, e := range ends {
			if err := made.connect(e, ends[e.Peer]); err != nil {
				return err
			}
		}
		return nil
	})
	for _, step := range []func(PairEnd) error{
		func(e PairEnd) error { return send(made.fd(e.Peer), queues[e.Inode]) },
		func(e PairEnd) error { return e.finish(made.fd(e.Inode)) },
	} {
		for _, e := range ends {
			if err == nil {
				err = step(e)
			}
		}
	}
	if err != nil {
		for _, f := range made {
			f.Close()
		}
		return nil, errs.New(errs.Failed, "make the unix connections of the set: %w", err)
	}
	return made, nil
}

// Pass offers a tree's ends to the restore from its images, which must have this process as its engine.Lender. The
// caller runs release once that restore is held or has failed.
func (s PairSockets) Pass(images string, ends []PairEnd) (release func(), err error) {
	passed := map[string]int{}
	var own []*os.File
	for _, e := range ends {
		passed[fmt.Sprintf("socket:[%d]", e.Inode)], own = s.fd(e.Inode), append(own, s[e.Inode])
	}
	return func() { osfile.CloseAll(own) }, errs.WrapAs(errs.Failed, image.WritePassedFDs(images, passed), "list its connections for the restore")
}

// fd returns a socket's descriptor. File.Fd does not change the socket's mode, because the socket was blocking when its
// File was made.
func (s PairSockets) fd(inode uint32) int { return int(s[inode].Fd()) }

func (s PairSockets) keep(e PairEnd, fd int) { s[e.Inode] = os.NewFile(uintptr(fd), "socket") }

// enterNetwork moves the calling thread into the set's network.
func (a ArrivedPairs) enterNetwork() error {
	if a.NetNS == "" {
		return nil
	}
	ns, err := os.Open(a.NetNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	return os.NewSyscallError("setns", unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET))
}

// enterScratch gives the calling thread an empty root. Sockets get their old names there, and touch none of the host's.
func enterScratch() error {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("make a tmpfs: %w", err)
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return fmt.Errorf("make a tmpfs: %w", err)
	}
	root, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("mount a tmpfs: %w", err)
	}
	defer unix.Close(root)
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return fmt.Errorf("leave the root of other threads: %w", err)
	}
	unix.Umask(0)
	if err := unix.Fchdir(root); err != nil {
		return fmt.Errorf("enter a tmpfs: %w", err)
	}
	return os.NewSyscallError("chroot", unix.Chroot("."))
}

// connect makes the connection between two ends, unless it is made already.
func (s PairSockets) connect(server, client PairEnd) error {
	switch {
	case client.Inode != server.Peer || client.Peer != server.Inode || client.Kind != server.Kind:
		return fmt.Errorf("no member has the other end of socket %d", server.Inode)
	case s[server.Inode] != nil:
		return nil
	case len(server.Name)+len(client.Name) == 0:
		return client.PeerUser.Does(func() error {
			fds, err := unix.Socketpair(unix.AF_UNIX, server.Kind|unix.SOCK_CLOEXEC, 0)
			if err == nil {
				s.keep(server, fds[0])
				s.keep(client, fds[1])
			}
			return err
		})
	case client.Accepted || len(server.Name) == 0:
		server, client = client, server
	}
	return errs.Wrap(s.accept(server, client), "at %q", server.Name)
}

// accept connects two ends through a temporary listener. It listens and connects as the original users, so that
// SO_PEERCRED reports the same user on each end as before.
func (s PairSockets) accept(server, client PairEnd) error {
	listener, err := server.bound()
	if err != nil {
		return err
	}
	defer unix.Close(listener)
	defer server.unlink()
	fd, err := client.bound()
	if err != nil {
		return err
	}
	defer client.unlink()
	s.keep(client, fd)
	if err := client.PeerUser.Does(func() error { return unix.Listen(listener, 1) }); err != nil {
		return err
	}
	// Any process can connect to an abstract name. Its connection must neither block ours nor be mistaken for it.
	if err := unix.SetNonblock(fd, true); err != nil {
		return err
	}
	if err := server.PeerUser.Does(func() error { return unix.Connect(fd, &unix.SockaddrUnix{Name: string(server.Name)}) }); err != nil {
		return err
	}
	if fd, _, err = unix.Accept4(listener, unix.SOCK_CLOEXEC); err != nil {
		return err
	}
	s.keep(server, fd)
	if peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED); err != nil || int(peer.Pid) != os.Getpid() {
		return errors.Join(errors.New("another program has connected"), err)
	}
	return nil
}

// bound returns a new socket with the end's name.
func (e PairEnd) bound() (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, e.Kind|unix.SOCK_CLOEXEC, 0)
	if err != nil || len(e.Name) == 0 {
		return fd, err
	}
	if e.hasPath() {
		dir, _ := filepath.Split(string(e.Name))
		err = os.MkdirAll("./"+dir, 0o777)
	}
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrUnix{Name: string(e.Name)})
	}
	if err != nil {
		unix.Close(fd)
	}
	return fd, err
}

func (e PairEnd) hasPath() bool { return len(e.Name) > 0 && !strings.HasPrefix(string(e.Name), "@") }

// unlink frees the end's name for the next connection.
func (e PairEnd) unlink() {
	if e.hasPath() {
		_ = unix.Unlink(string(e.Name)) // else the next bind fails
	}
}

// send writes the packets that the other end has not read yet.
func send(fd int, packets [][]byte) error {
	if len(packets) == 0 {
		return nil
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, math.MaxInt32/2); err != nil {
		return fmt.Errorf("make room for unread data: %w", err)
	}
	for _, p := range packets {
		n, err := unix.SendmsgN(fd, p, nil, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return fmt.Errorf("queue unread data: %w", err)
		}
	}
	return nil
}

// finish gives a socket the end's state. Both ends must have their data by then.
func (e PairEnd) finish(fd int) error {
	err := unix.SetNonblock(fd, e.NonBlocking)
	for _, o := range e.Options {
		err = errors.Join(err, o.set(fd))
	}
	if e.Shutdown != 0 { // the bits are SHUT_RD, SHUT_WR or SHUT_RDWR plus one
		err = errors.Join(err, unix.Shutdown(fd, int(e.Shutdown)-1))
	}
	return err
}
