package sockets

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/worker/network"
)

// PairedTree is a member of a set. One outside the set's network has no Pids: CRIU cannot dump a socket of another network.
type PairedTree struct {
	Name  string
	Pids  []int
	NetNS string // the network of all members; "" for the host's
}

// holder says where a socket is open.
type holder struct {
	tree    string
	pid, fd int
}

// PairSight is the snapshot of a set's unix sockets that InspectPairs returns.
type PairSight struct {
	netns   string
	sockets map[uint32]socktab.Unix // all unix sockets in netns, by inode
	holders map[uint32]holder
	shared  map[uint32]string // a second tree that has the socket
	waiting []waiting
	err     error
}

// waiting is a connection that a member has not accepted.
type waiting struct {
	listener uint32
	server   string
	client   string // "" if it has closed its end
}

// InspectPairs lists the unix sockets of a set.
func InspectPairs(trees []PairedTree) *PairSight {
	s := &PairSight{holders: map[uint32]holder{}, shared: map[uint32]string{}}
	for _, t := range trees {
		s.netns = t.NetNS
	}
	if s.sockets, s.err = list(s.netns); s.err != nil {
		return s
	}
	for _, t := range trees {
		for d := range bpf.NotConnections(t.Pids...) {
			number, _ := proc.SocketInode(d.Object())
			inode := uint32(number)
			if _, is := s.sockets[inode]; !is {
				continue
			}
			if h, known := s.holders[inode]; !known {
				s.holders[inode] = holder{t.Name, d.Pid, d.FD}
			} else if h.tree != t.Name {
				s.shared[inode] = t.Name
			}
		}
	}
	for inode, server := range s.holders {
		for _, client := range s.sockets[inode].Waiting {
			if h, member := s.holders[client]; client == 0 || member && h.tree != server.tree {
				s.waiting = append(s.waiting, waiting{inode, server.tree, h.tree})
			}
		}
	}
	return s
}

func list(netns string) (all map[uint32]socktab.Unix, _ error) {
	err := network.Within(netns, func() (err error) {
		all, err = socktab.ListUnix()
		return err
	})
	return all, errs.WrapAs(errs.Failed, err, "list unix sockets")
}

// NoLookups returns an engine.ErrMoment if a tree is asking its host for a name.
func (s *PairSight) NoLookups(tree string) error {
	for client, server := range socktab.Lookups(s.sockets) {
		if s.holders[client].tree == tree {
			return errs.New(errs.Failed, "%s is looking up a name at %s: %w", tree, server, engine.ErrMoment).WithNext("try again")
		}
	}
	return nil
}

// Ends describes a frozen tree's connections with the other trees, which are frozen too. The error wraps
// engine.ErrMoment if it may help to let them run a little longer.
func (s *PairSight) Ends(tree string) (all []PairEnd, err error) {
	if s.err != nil {
		return nil, s.err
	}
	for _, w := range s.waiting {
		if w.server == tree {
			return nil, errs.New(errs.Failed, "%s has not accepted a connection of %s at %s: %w", tree, cmp.Or(w.client, "a client that has left"),
				s.sockets[w.listener].Name, engine.ErrMoment).WithNext("try again when it is less busy")
		}
	}
	names := map[string]int{}
	for _, socket := range s.sockets {
		names[socket.Name]++
	}
	for _, inode := range slices.Sorted(maps.Keys(s.holders)) {
		own, socket := s.holders[inode], s.sockets[inode]
		other, member := s.holders[socket.Peer]
		if own.tree != tree || !member || other.tree == tree || socket.Datagram {
			continue
		}
		peer := s.sockets[socket.Peer]
		e := PairEnd{Inode: inode, Peer: socket.Peer, Name: []byte(socket.Name), Shutdown: socket.Shutdown}
		e.Accepted = socket.Name != "" && (peer.Name == "" || names[socket.Name] > 1)
		if err = e.complete(own, socket); s.shared[inode] != "" {
			err = errs.New(errs.Refused, "%s has the same socket open", s.shared[inode]).WithNext("adopt their common parent")
		}
		if err != nil {
			return nil, errs.Wrap(err, "the unix connection of %s with %s at %q cannot move", tree, other.tree, cmp.Or(socket.Name, peer.Name))
		}
		all = append(all, e)
	}
	return all, nil
}

// complete fills in the fields that must be read from the socket's descriptor. It fails if the socket is in a state
// that cannot move.
func (e *PairEnd) complete(h holder, socket socktab.Unix) error {
	fd, err := osfile.DuplicateFrom(h.pid, h.fd)
	if err != nil {
		return fmt.Errorf("look at descriptor %d of process %d: %w", h.fd, h.pid, err)
	}
	defer unix.Close(fd)
	info := proc.FDInfo(h.pid, h.fd)
	const unread = "try again; if it happens again and again, the program does not read that socket"
	switch {
	case info.Int("scm_fds") > 0:
		return errs.New(errs.Failed, "a descriptor is on its way through it: %w", engine.ErrMoment).WithNext(unread)
	case socket.Queued > 0 && wantsSenders(fd):
		return errs.New(errs.Failed, "a message with its sender's credentials waits in it: %w", engine.ErrMoment).WithNext(unread)
	case info.OpenFlags()&unix.O_ASYNC != 0:
		return errs.New(errs.Refused, "it sends SIGIO").WithNext("close it before the move")
	}
	e.NonBlocking, e.Options = info.OpenFlags()&unix.O_NONBLOCK != 0, optionsOf(fd)
	var unknown error
	e.Kind, unknown = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	e.PeerUser, err = sockopt.PeerUser(fd)
	return errors.Join(unknown, err)
}

// wantsSenders reports whether a socket's reader is told who has sent each message.
func wantsSenders(fd int) bool {
	return slices.ContainsFunc([]int{unix.SO_PASSCRED, unix.SO_PASSPIDFD, unix.SO_PASSSEC}, func(name int) bool {
		on, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, name) // a kernel may lack it
		return on != 0
	})
}
