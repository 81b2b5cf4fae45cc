package unmanaged

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
)

// Port is where a socket listens.
type Port struct {
	At  netip.AddrPort
	UDP bool
}

// String returns the port as workerapi.Service has it.
func (p Port) String() string {
	text := p.At.String()
	if p.At.Addr().IsUnspecified() {
		text = strconv.Itoa(int(p.At.Port()))
	}
	if p.UDP {
		text += "/udp"
	}
	return text
}

// listeners returns the listening sockets in a process's network, by inode.
func listeners(pid int) map[uint64]Port {
	first, last := uint16(32768), uint16(60999)
	if b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(string(b), &first, &last) // else the kernel's defaults hold
	}
	all := map[uint64]Port{}
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		if f, err := os.Open(proc.Path(pid, "net/"+table)); err == nil {
			readTable(f, strings.HasPrefix(table, "udp"), first, last, all)
			f.Close()
		}
	}
	return all
}

// readTable adds the listeners of /proc/net/tcp or its like. A client's UDP socket looks like a server's, but for its
// port, which is between first and last.
func readTable(table io.Reader, udp bool, first, last uint16, all map[uint64]Port) {
	const tcpListen, udpUnconnected = "0A", "07"
	lines := bufio.NewScanner(table)
	for lines.Scan(); lines.Scan(); { // after the heading
		f := strings.Fields(lines.Text()) // sl local remote state queues timer retransmits uid timeout inode
		if len(f) < 10 || !udp && f[3] != tcpListen {
			return // the kernel lists listeners first, and a million connections may follow
		}
		at := parseEnd(f[1])
		if inode, _ := strconv.ParseUint(f[9], 10, 64); inode != 0 && at.Port() != 0 &&
			(!udp || f[3] == udpUnconnected && (at.Port() < first || at.Port() > last)) {
			all[inode] = Port{at, udp}
		}
	}
}

// parseEnd reads an address as the kernel prints it: 32-bit words in this host's byte order, and the port.
func parseEnd(s string) netip.AddrPort {
	words, port, _ := strings.Cut(s, ":")
	b, _ := hex.DecodeString(words)
	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil || len(b) != 4 && len(b) != 16 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(b, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n))
}
