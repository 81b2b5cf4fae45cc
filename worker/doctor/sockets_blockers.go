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
	"drover/worker/doctor/check"
)

const acceptFix = "see why the program does not accept its connections, and try again when it has"

// These are states of a socket that block a dump for as long as they persist.
var (
	corked = &check.Blocker{
		Check:  "sockets",
		Detail: "has a corked UDP socket, which CRIU cannot dump",
		Fix:    "try again when it has cleared UDP_CORK",
	}
	unacceptedUnix = &check.Blocker{
		Check:    "sockets",
		Detail:   "has a unix connection that waits to be accepted, and that CRIU cannot dump: ",
		Fix:      acceptFix,
		InPoints: true,
	}
	unacceptedTCP = &check.Blocker{
		Check:  "tcp",
		Detail: "does not accept a connection, which CRIU cannot dump, at ",
		Fix:    acceptFix,
	}
	openLookup = &check.Blocker{
		Check:      "sockets",
		Detail:     "keeps a connection open that cannot move, to ",
		Fix:        "try again when it has closed that connection; if it connects again by itself, move it with --reset-connections",
		Resettable: true,
	}
	mappedTCP = &check.Blocker{
		Check:  "sockets",
		Detail: "has mapped a TCP socket, as for TCP_ZEROCOPY_RECEIVE, which CRIU cannot dump",
		Fix:    "try again when it has unmapped that socket, or move it with --mode cold",
	}
)

// isMappedTCP reports whether a mapping is of a TCP socket. CRIU dumps only the rings of packet sockets.
func isMappedTCP(pid int, m proc.Mapping) bool {
	if !strings.HasPrefix(m.Path, "socket:") {
		return false
	}
	return strings.Contains(proc.SocketProtocol(proc.Path(pid, "map_files/"+m.Span())), "TCP")
}

// SuspectMappedTCP adds a suspect for a process that has mapped a TCP socket.
func (src *socketsSource) SuspectMappedTCP(p *check.Process) {
	if src.tree.Suspects.Count(mappedTCP) > 0 {
		return
	}
	src.tree.Suspects.Add(mappedTCP, p.Owns(""), check.Recurs(func() (found bool) {
		for _, p := range src.tree.CurrentProcs() {
			_ = proc.EachMapping(p.Pid, func(m proc.Mapping) { found = found || isMappedTCP(p.Pid, m) }) // it may have ended
		}
		return found
	}))
}

// suspectInternet adds a suspect for a corked UDP socket, or a TCP listener with connections in its accept queue. fd is
// a duplicate of the socket.
func (src *socketsSource) suspectInternet(s heldSocket, fd, family, protocol int, listens bool) {
	switch {
	case protocol == unix.IPPROTO_UDP && isCorked(fd):
		src.tree.Suspects.Add(corked, s.Owner, func() bool {
			again, err := osfile.DuplicateFrom(s.host, s.fd)
			if err != nil {
				return false
			}
			defer unix.Close(again)
			return isCorked(again)
		})
	case protocol == unix.IPPROTO_TCP && listens:
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err != nil || info.Unacked == 0 { // for a listener, Unacked is the length of its accept queue
			return
		}
		at := addressOf(unix.Getsockname(fd))
		table := proc.Path(s.host, map[int]string{unix.AF_INET: "net/tcp", unix.AF_INET6: "net/tcp6"}[family])
		waiting := unaccepted(table, at.Port())
		s.What = at.String()
		src.tree.Suspects.Add(unacceptedTCP, s.Owner, func() bool {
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

// suspectUnix adds suspects for the accept queues of unix listeners. CRIU dumps a connection that waits there only if
// the tree has both ends, and the client has neither sent anything nor closed it.
func (src *socketsSource) suspectUnix(all map[uint32]socktab.Unix) {
	for inode, listener := range all {
		server, ours := src.sockets[check.SocketName(inode)]
		for _, client := range listener.Waiting {
			held, calls := src.sockets[check.SocketName(client)]
			o := held.Owner
			switch {
			case ours && client == 0:
				o = check.Owner{Pid: server.Pid, Comm: server.Comm, What: "its client has closed it"}
			case ours && calls && all[client].Unread > 0:
				o.What = "it has data"
			case !ours && calls:
				o.What = "its listener stays behind"
			default:
				continue
			}
			queued := len(listener.Waiting)
			src.tree.Suspects.Add(unacceptedUnix, o, func() bool {
				now, _ := src.unixSockets()                 // without a list, nothing is known to last
				accepts := len(now[inode].Waiting) < queued // closed clients cannot be told apart
				queued = len(now[inode].Waiting)
				return !accepts && slices.Contains(now[inode].Waiting, client)
			})
			break // the oldest stands for the queue
		}
	}
}

// suspectLookup adds a suspect for a client of one of systemd's lookup services. A dump waits only for a short lookup.
func (src *socketsSource) suspectLookup(o check.Owner, client uint32, service string) {
	o.What = service
	src.tree.Suspects.Add(openLookup, o, func() bool {
		now, _ := src.unixSockets() // without a list, nothing is known to last
		return socktab.Lookups(now)[client] != ""
	})
}
