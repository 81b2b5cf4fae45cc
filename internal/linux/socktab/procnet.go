package socktab

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"io"
	"iter"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// States of an Inet socket. UDP uses TCP's numbers.
const (
	Established = unix.BPF_TCP_ESTABLISHED
	Unconnected = unix.BPF_TCP_CLOSE
	CloseWait   = unix.BPF_TCP_CLOSE_WAIT
	Listening   = unix.BPF_TCP_LISTEN
)

// Inet is a line of /proc/net/tcp, tcp6, udp or udp6.
type Inet struct {
	Local, Remote netip.AddrPort
	State         uint8
	Inode         uint64 // 0 if no process has the socket open
}

// ParseInet yields the sockets in /proc/net/tcp, tcp6, udp or udp6, and skips lines that describe none. It reads only as far
// as the caller iterates.
func ParseInet(table io.Reader) iter.Seq[Inet] {
	return func(yield func(Inet) bool) {
		for lines := bufio.NewScanner(table); lines.Scan(); {
			var f [10]string // sl local remote state queues timer retransmits uid timeout inode
			cutFields(lines.Text(), f[:])
			state, badState := strconv.ParseUint(f[3], 16, 8)
			inode, badInode := strconv.ParseUint(f[9], 10, 64)
			s := Inet{parseEndpoint(f[1]), parseEndpoint(f[2]), uint8(state), inode}
			if badState == nil && badInode == nil && s.Local.IsValid() && !yield(s) {
				return
			}
		}
	}
}

// cutFields fills fields with the first words of a line, and returns the rest of the line.
func cutFields(line string, fields []string) string {
	for i := range fields {
		fields[i], line, _ = strings.Cut(strings.TrimLeft(line, " "), " ")
	}
	return line
}

// parseEndpoint decodes "address:port" in hexadecimal. The result is invalid if the text is.
func parseEndpoint(s string) netip.AddrPort {
	addr, port, _ := strings.Cut(s, ":")
	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(parseAddr(addr), uint16(n))
}

// parseAddr decodes an address that the kernel has printed as 32-bit words in the host's byte order.
func parseAddr(s string) netip.Addr {
	b, err := hex.AppendDecode(make([]byte, 0, 16), []byte(s))
	if err != nil || len(b)%4 != 0 {
		return netip.Addr{}
	}
	for word := range slices.Chunk(b, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(b)
	return addr.Unmap()
}

// Bound is a unix socket that has an address. An accepted connection has its listener's.
type Bound struct {
	Name      string // a path, or "@" and an abstract name
	Inode     uint32
	Listening bool
}

// BoundUnix returns the unix sockets that have an address in the network namespace of a process, or of proc.ThisThread.
func BoundUnix(pid int) (all []Bound, err error) {
	const acceptsConnections = "00010000" // __SO_ACCEPTCON
	table, err := os.ReadFile(proc.Path(pid, "net/unix"))
	for line := range strings.SplitSeq(string(table), "\n") {
		var f [7]string // Num RefCount Protocol Flags Type St Inode
		name := cutFields(line, f[:])
		if inode, err := strconv.ParseUint(f[6], 10, 32); err == nil && name != "" {
			all = append(all, Bound{name, uint32(inode), f[3] == acceptsConnections})
		}
	}
	return all, err
}

// Group is a multicast group that has been joined on a link. The kernel does not say by which socket.
type Group struct {
	Address   netip.Addr
	Link      string
	LinkIndex int
}

// MulticastGroups returns the groups of one family, AF_INET or AF_INET6, in the network namespace of a process or of
// proc.ThisThread. A process that has ended and a kernel without multicast have none.
func MulticastGroups(pid, family int) (all []Group) {
	name := "net/igmp"
	if family == unix.AF_INET6 {
		name = "net/igmp6"
	}
	table, _ := os.ReadFile(proc.Path(pid, name))
	var g Group
	for line := range strings.Lines(string(table)) {
		switch words := strings.Fields(line); {
		case len(words) < 3:
		case family == unix.AF_INET6: // index, link and group
			b, _ := hex.DecodeString(words[2])
			g.LinkIndex, _ = strconv.Atoi(words[0])
			g.Link = words[1]
			g.Address, _ = netip.AddrFromSlice(b)
			all = append(all, g)
		case line[0] != '\t': // a link, whose groups follow on indented lines
			g.LinkIndex, _ = strconv.Atoi(words[0])
			g.Link, _, _ = strings.Cut(words[1], ":")
		default:
			if g.Address = parseAddr(words[0]); g.Address.IsValid() {
				all = append(all, g)
			}
		}
	}
	return all
}
