package doctor

import (
	"bytes"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

const acceptFix = "see why the program does not accept its connections, and try again when it has"

var (
	corked         = &hindrance{"sockets", "has a corked UDP socket, which CRIU cannot dump", "try again when it has cleared UDP_CORK"}
	unacceptedUnix = &hindrance{"sockets", "has a unix connection that waits to be accepted, and that CRIU cannot dump: ", acceptFix}
	unacceptedTCP  = &hindrance{"tcp", "does not accept a connection, which CRIU cannot dump, at ", acceptFix}
	mappedTCP      = &hindrance{"sockets", "has mapped a TCP socket, as for TCP_ZEROCOPY_RECEIVE, which CRIU cannot dump",
		"try again when it has unmapped that socket, or move it with --mode cold"}
)

// isMappedTCP reports whether a mapping is of a TCP socket. CRIU dumps only the rings of packet sockets.
func isMappedTCP(pid int, m proc.Mapping) bool {
	if !strings.HasPrefix(m.Path, "socket:") {
		return false
	}
	var protocol [32]byte
	_, err := unix.Getxattr(proc.Path(pid, "map_files/"+m.Span()), "system.sockprotoname", protocol[:])
	return err == nil && strings.Contains(string(protocol[:]), "TCP")
}

func (l *inspection) suspectMappedTCP(p *process) {
	if l.suspected[mappedTCP] > 0 {
		return
	}
	l.suspect(mappedTCP, p.has(""), recurs(func() (found bool) {
		for _, p := range l.now() {
			_ = proc.EachMapping(p.pid, func(m proc.Mapping) { found = found || isMappedTCP(p.pid, m) }) // it may have ended
		}
		return found
	}))
}

// suspectInternet looks for hindrances in an IP socket, of which fd is a duplicate.
func (l *inspection) suspectInternet(s heldSocket, fd, family, protocol int, listens bool) {
	switch {
	case protocol == unix.IPPROTO_UDP && isCorked(fd):
		l.suspect(corked, s.owner, func() bool {
			again, err := osfile.DuplicateFrom(s.host, s.fd)
			if err != nil {
				return false
			}
			defer unix.Close(again)
			return isCorked(again)
		})
	case protocol == unix.IPPROTO_TCP && listens:
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err != nil || info.Unacked == 0 { // a listener's queue
			return
		}
		at := addressOf(unix.Getsockname(fd))
		table := proc.Path(s.host, map[int]string{unix.AF_INET: "net/tcp", unix.AF_INET6: "net/tcp6"}[family])
		waiting := unaccepted(table, at.Port())
		s.what = at.String()
		l.suspect(unacceptedTCP, s.owner, func() bool {
			now := unaccepted(table, at.Port())
			for ends := range waiting {
				if !now[ends] {
					delete(waiting, ends)
				}
			}
			return len(waiting) > 0
		})
	}
}

func isCorked(fd int) bool {
	on, err := unix.GetsockoptInt(fd, unix.IPPROTO_UDP, unix.UDP_CORK)
	return err == nil && on != 0
}

// unaccepted returns the two ends of each connection to a port that has no descriptor yet, from a file like
// /proc/net/tcp.
func unaccepted(table string, port uint16) map[string]bool {
	b, _ := os.ReadFile(table) // a process that has ended has none
	all := map[string]bool{}
	for s := range socktab.ParseInet(bytes.NewReader(b)) {
		if s.Local.Port() == port && (s.State == socktab.Established || s.State == socktab.CloseWait) && s.Inode == 0 {
			all[s.Local.String()+" "+s.Remote.String()] = true
		}
	}
	return all
}

// suspectUnix looks for hindrances in the queues of unix listeners. CRIU dumps a connection that waits there only if
// the tree has both ends, and the client has neither sent anything nor closed it.
func (l *inspection) suspectUnix(all map[uint32]socktab.Unix) {
	for inode, listener := range all {
		server, ours := l.sockets[socketName(inode)]
		for _, client := range listener.Waiting {
			held, calls := l.sockets[socketName(client)]
			o := held.owner
			switch {
			case ours && client == 0:
				o = owner{server.pid, server.comm, "its client has closed it"}
			case ours && calls && all[client].Unread > 0:
				o.what = "it has data"
			case !ours && calls:
				o.what = "its listener stays behind"
			default:
				continue
			}
			queued := len(listener.Waiting)
			l.suspect(unacceptedUnix, o, func() bool {
				now, _ := l.unixSockets()                   // without a list, nothing is known to last
				accepts := len(now[inode].Waiting) < queued // closed clients cannot be told apart
				queued = len(now[inode].Waiting)
				return !accepts && slices.Contains(now[inode].Waiting, client)
			})
			break // the oldest stands for the queue
		}
	}
}
