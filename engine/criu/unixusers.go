package criu

import (
	"errors"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/errs"
)

// A unix socket remembers who has listened or connected, and tells the other end (SO_PEERCRED). CRIU does both as root.
// drover listens once more as the right user. A dump waits while a server has yet to accept a client that it would take for
// root. peerusers.go handles the connections that are accepted.

// listenersImage lists the unix listeners of other users than root.
const listenersImage = "drover-listeners.img"

// unixListener is such a listener.
type unixListener struct {
	ID      uint64       `json:"id"` // of the open file
	Backlog int          `json:"backlog"`
	User    sockopt.User `json:"user"`
}

// saveListeners writes listenersImage.
func saveListeners(images string, sockets []image.Socket, found survey) error {
	var all []unixListener
	for _, s := range sockets {
		if u := found.extras[s.Inode].Listener; u != nil && (u.UID != 0 || u.GID != 0) {
			all = append(all, unixListener{s.ID, s.UnixBacklog, *u})
		}
	}
	return saveList(images, listenersImage, all)
}

// checkWaitingUsers fails if a listener of the tree has an unaccepted client in the tree that belongs neither to root nor to
// the listener's user.
func checkWaitingUsers(t engine.Tree, sockets []image.Socket, s survey) error {
	for _, client := range sockets {
		server := s.extras[client.Peer].Listener
		owner := sockopt.OwnerAmong(s.options[client.Inode]).UID
		if server != nil && owner != 0 && owner != int(server.UID) {
			busyListeners.LoadOrStore(t, listeners{}) // the next attempt stops the clients first
			return errs.New(errs.Failed, "dump pid %d: a unix connection of user %d waits to be accepted: %w", t.Pid, owner, engine.ErrMoment).WithNext("try again")
		}
	}
	return nil
}

// listenAsUsers gives the listeners of the held tree their users back.
func listenAsUsers(m members, all []unixListener) error {
	if len(all) == 0 {
		return nil
	}
	err := onDoomedThread([]func() error{func() (err error) {
		for _, l := range all {
			err = errors.Join(err, m.with(l.ID, func(fd int) error { return l.User.Does(func() error { return unix.Listen(fd, l.Backlog) }) }))
		}
		return err
	}})
	return errs.WrapAs(errs.Failed, err, "restore: listen on its unix sockets")
}
