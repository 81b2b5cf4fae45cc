package doctor

import (
	"cmp"
	"context"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/sockopt"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/worker/network"
)

// tables has the kernel's descriptions of one protocol's sockets, for the network namespaces that were asked for.
type tables[S any] struct {
	list        func() (map[uint32]S, error)
	namespaceOf map[int]string // by pid
	byNamespace map[string]map[uint32]S
	err         error
}

func newTables[S any](list func() (map[uint32]S, error)) *tables[S] {
	return &tables[S]{list: list, namespaceOf: map[int]string{}, byNamespace: map[string]map[uint32]S{}}
}

// find looks for a socket in a process's namespace, and in the host's, from which it may have been inherited.
func (t *tables[S]) find(pid int, inode uint32) (s S, found bool) {
	if s, found = t.of(pid)[inode]; !found {
		s, found = t.of(proc.ThisThread)[inode]
	}
	return s, found
}

func (t *tables[S]) of(pid int) map[uint32]S {
	ns, known := t.namespaceOf[pid]
	if !known {
		ns = proc.Namespace(pid, "net")
		t.namespaceOf[pid] = ns
	}
	if _, known := t.byNamespace[ns]; !known && ns != "" && t.err == nil { // a process that has ended has none
		path := proc.Path(pid, "ns/net")
		if ns == proc.Namespace(proc.ThisThread, "net") {
			path = ""
		}
		t.err = network.Within(path, func() (err error) {
			t.byNamespace[ns], err = t.list()
			return err
		})
	}
	return t.byNamespace[ns]
}

func listTCP() (map[uint32]socktab.TCP, error) {
	all, err := socktab.ListTCP(socktab.Connected&^(1<<unix.BPF_TCP_TIME_WAIT) | 1<<socktab.Listening)
	byInode := make(map[uint32]socktab.TCP, len(all))
	for _, s := range all {
		byInode[s.Inode] = s
	}
	return byInode, err
}

// fromTables examines a connection without a duplicate of its descriptor, which could harm the program: see
// osfile.DuplicateFrom. It returns false for other sockets, and if the kernel has no such tables.
func (src *socketsSource) fromTables(ctx context.Context, name string, s heldSocket) (done bool) {
	link := proc.Path(s.host, "fd/"+strconv.Itoa(s.fd))
	switch protocol := proc.SocketProtocol(link); {
	case strings.HasPrefix(protocol, "TCP"), strings.HasPrefix(protocol, "MPTCP"): // plain TCP too, if such a listener has accepted it
		c, _ := src.tcpTables.find(s.host, inodeOf(name)) // one that has ended, or has not begun, is in no table
		if done = src.tcpTables.err == nil && c.State != socktab.Listening; done && isConnection(int(c.State)) {
			src.noteConnection(socketConnection{s.Owner, c.Local, c.Remote}, sockopt.LayerName(c.ULP))
			src.noteOwner(s)
			if c.HasMD5 {
				src.noteGuard(s.Owner, sockopt.Keys)
			}
		}
	case strings.HasPrefix(protocol, "UNIX") && s.fd > unix.Stderr: // the output's peer counts also if it has gone
		own, _ := src.unixTables.find(s.host, inodeOf(name))
		if done = src.unixTables.err == nil && !own.Datagram; done {
			src.files.NoteUnixSocket(presentName(s, own))
			if own.Peer != 0 {
				peer, _ := src.unixTables.find(s.host, own.Peer)
				src.noteLogSocket(ctx, name, s.host, peer.Name)
			}
		}
	}
	if done {
		return true
	}
	now, _ := os.Readlink(link)
	return now != name // closed meanwhile, and the number may be that of a connection
}

// presentName returns the name that a restore binds a unix socket to. See socktab.Renamed.
func presentName(s heldSocket, own socktab.Unix) string {
	if own.Peer != 0 || !strings.HasPrefix(own.Name, "/") {
		return own.Name
	}
	fd, err := osfile.DuplicateFrom(s.host, s.fd)
	if err != nil {
		return own.Name // it was closed
	}
	defer unix.Close(fd)
	return cmp.Or(socktab.Renamed(s.host, fd), own.Name)
}
