package tasks

import (
	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// CarriedSockets has the connections and epoll files that a fork takes by itself. A packet with a pidfd of the process that has built the
// connections must wait in Place.Socket.
type CarriedSockets struct {
	Sockets []Socket
	Epolls  []image.Epoll
}

// Socket is a connection of a fork.
type Socket struct {
	FD, From int // its descriptors in the fork, and in the process that has built it
	Marks    image.Marks
}

// takeCarried replaces the placeholders of a fork that has all its descriptors.
func (s *Script) takeCarried(l *CallList, t *descriptorTable, c CarriedSockets) {
	replace := func(fd, placeholder int, marks image.Marks) {
		t.duplicate(fd, placeholder, marks&image.CloseOnExec != 0)
		t.close(fd)
	}
	if len(c.Sockets) > 0 {
		const rightsRoom = 24
		message := s.words(0, 0, s.words(s.words(0), 1), 1, s.words(0, 0, 0), rightsRoom, 0)
		l.expect(1, unix.SYS_RECVMSG, uint64(t.socket), message, unix.MSG_PEEK|unix.MSG_DONTWAIT) // it stays for the other forks
		builder := t.take()
		for _, socket := range c.Sockets {
			replace(t.create(unix.SYS_PIDFD_GETFD, uint64(builder), uint64(socket.From)), socket.FD, socket.Marks)
		}
		t.close(builder)
	}
	for _, e := range c.Epolls {
		if replace(t.create(unix.SYS_EPOLL_CREATE1), e.FD, e.Marks); e.Marks&image.NonBlocking != 0 {
			l.do(unix.SYS_FCNTL, uint64(e.FD), unix.F_SETFL, unix.O_NONBLOCK)
		}
	}
	for _, e := range c.Epolls {
		for _, w := range e.Watches {
			event := s.words(uint64(w.Events)|w.Data<<32, w.Data>>32) // it is packed
			l.do(unix.SYS_EPOLL_CTL, uint64(e.FD), unix.EPOLL_CTL_ADD, uint64(w.FD), event)
		}
	}
}
