package service

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// listeningPort is where a socket listens.
type listeningPort struct {
	At  netip.AddrPort
	UDP bool
}

// String returns the port as workerapi.Service has it.
func (p listeningPort) String() string {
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
func listeners(pid int) map[uint64]listeningPort {
	first := uint16(32768)
	last := uint16(60999)
	if b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(string(b), &first, &last) // else the kernel's defaults hold
	}
	all := map[uint64]listeningPort{}
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		if f, err := os.Open(proc.Path(pid, "net/"+table)); err == nil {
			readTable(f, strings.HasPrefix(table, "udp"), first, last, all)
			f.Close()
		}
	}
	return all
}

// readTable adds the listeners in /proc/net/tcp, tcp6, udp or udp6 to all. A client's UDP socket differs from a server's only
// in that its port is ephemeral: between first and last.
func readTable(table io.Reader, udp bool, first, last uint16, all map[uint64]listeningPort) {
	for s := range socktab.ParseInet(table) {
		if !udp && s.State != socktab.Listening {
			return // the kernel lists listeners first, and a million connections may follow
		}
		if port := s.Local.Port(); s.Inode != 0 && port != 0 && (!udp || s.State == socktab.Unconnected && (port < first || port > last)) {
			all[s.Inode] = listeningPort{s.Local, udp}
		}
	}
}
