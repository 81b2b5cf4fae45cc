package criu

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// CRIU makes every unix connection as root, and no call changes SO_PEERCRED afterwards. A process that asks only then would
// take another user for root. So drover makes the connections between different users itself, and CRIU inherits them
// (peerusers_restore.go). A connection of a user with itself is left to CRIU: that user gains nothing over its own process,
// and the pause stays shorter.

// peersImage has a peerUser for each end of those connections.
const peersImage = "drover-peers.img"

// peerUser is the user that a socket names as its peer.
type peerUser struct {
	ID   uint64       `json:"id"` // of the open file
	User sockopt.User `json:"user"`
}

// notePeer notes whether a process has a unix socket whose peer is neither root nor its own user.
func (s *survey) notePeer(pid int, inode uint64) {
	if peer := s.extras[inode].Peer; peer != nil && peer.UID != 0 && int(peer.UID) != s.userOf(pid) {
		s.ofOtherUser[inode] = true
	}
}

// userOf returns the effective uid of a process.
func (s *survey) userOf(pid int) int {
	if _, isKnown := s.users[pid]; !isKnown {
		s.users[pid] = effectiveUser(pid)
	}
	return s.users[pid]
}

func effectiveUser(pid int) (uid int) {
	var real int
	_, _ = fmt.Sscan(proc.Status(pid).Value("Uid"), &real, &uid) // the tree is stopped, so the process is there
	return uid
}

// savePeers writes peersImage, and adds to its sockets the options that CRIU does not set on those that it inherits.
func savePeers(t engine.Tree, images string, all *image.Repairs, s *survey, o engine.Options) error {
	var chosen []image.Socket
	for _, ends := range all.UnixConnections() {
		isInFlight := slices.ContainsFunc(ends, func(e image.Socket) bool { return s.extras[e.Inode].Peer == nil })
		isNeeded := slices.ContainsFunc(ends, func(e image.Socket) bool { return s.ofOtherUser[e.Inode] })
		if isInFlight && (isNeeded || s.hasSeveralUsers(t)) {
			return refusePeer(t, "is on its way to another process")
		}
		if isNeeded {
			chosen = append(chosen, ends...)
		}
	}
	if len(chosen) == 0 {
		return saveList[peerUser](images, peersImage, nil)
	}
	m, err1 := membersOf(t.Pid, images)
	queues, err2 := image.Packets(images)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	var peers []peerUser
	options, network := map[uint64][]image.SocketOption{}, restoresIn(t, o)
	for _, e := range chosen {
		why := m.whyNotRemade(e, queues[e.ID])
		err := m.with(e.ID, func(fd int) error {
			if sockopt.HasFilter(fd) || networkOf(fd) != network {
				why = "has a filter, or is in a nested network namespace"
			}
			options[e.ID] = sockopt.OfUnixEnd(fd)
			return nil
		})
		if err != nil {
			return err
		}
		if why != "" {
			return refusePeer(t, why)
		}
		peers = append(peers, peerUser{e.ID, *s.extras[e.Inode].Peer})
	}
	for i, socket := range all.Sockets {
		all.Sockets[i].Options = slices.Concat(options[socket.ID], socket.Options)
	}
	return saveList(images, peersImage, peers)
}

func refusePeer(t engine.Tree, why string) error {
	return errs.New(errs.Refused, "dump pid %d: a unix connection between different users %s, and its copy would name root as the peer: %w",
		t.Pid, why, engine.ErrMoment).WithNext("%s", untilClosed)
}

func (s *survey) hasSeveralUsers(t engine.Tree) bool {
	return slices.ContainsFunc(proc.Tree(t.Pid, t.Cgroup), func(pid int) bool { return s.userOf(pid) != s.userOf(t.Pid) })
}

// whyNotRemade returns what keeps drover from restoring a socket that has this queue, or "".
func (m members) whyNotRemade(e image.Socket, queue []image.Packet) string {
	const ownerIsGroup = 2 // F_OWNER_PGRP
	if owner := e.Unix.Owner; owner.Signal != 0 || owner.Kind == ownerIsGroup && owner.Pid != 0 {
		return "sends a signal of F_SETSIG, or signals a process group" // the former would tell the descriptor's number in drover
	}
	isClosed := func(id uint64) bool { return m.files[id].Pid == 0 }
	for _, p := range queue {
		if len(p.Files) > 0 && (e.Peer == 0 || len(p.Data) == 0 || slices.ContainsFunc(p.Files, isClosed)) {
			return "has unread descriptors"
		}
	}
	return ""
}

// restoresIn returns the name of the tree's network namespace if a restore has that before CRIU begins, and otherwise "".
func restoresIn(t engine.Tree, o engine.Options) string {
	name := proc.Namespace(t.Pid, "net")
	if netnsOf(t.Pid) != "" && !slices.ContainsFunc(o.External, func(e string) bool { return isOf(e, name) }) {
		return ""
	}
	return name
}

// networkOf returns the name of a socket's network namespace.
func networkOf(socket int) string {
	ns, err := unix.IoctlRetInt(socket, unix.SIOCGSKNS)
	if err != nil {
		return err.Error()
	}
	defer unix.Close(ns)
	name, _ := os.Readlink(osfile.FDPath(ns)) // it is open
	return name
}
