package check

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
)

// Listening returns the listeners in the network of a process, or in the host's for 0.
func Listening(pid int) []workerapi.Listener {
	if pid == 0 {
		return listeningPorts("/proc/thread-self/net")
	}
	return listeningPorts(proc.Path(pid, "net"))
}

// listeningPorts returns the ports in use, read from a /proc/…/net directory.
func listeningPorts(dir string) (all []workerapi.Listener) {
	for _, proto := range []string{"tcp", "tcp6", "udp", "udp6"} {
		if b, err := os.ReadFile(filepath.Join(dir, proto)); err == nil {
			all = append(all, ParsePorts(proto, string(b))...)
		}
	}
	return all
}

// ParsePorts reads /proc/net/tcp and its like: sockets that listen, and for UDP all that are bound.
func ParsePorts(proto, text string) (all []workerapi.Listener) {
	for s := range socktab.ParseInet(strings.NewReader(text)) {
		if s.State == socktab.Listening || s.State == socktab.Unconnected && strings.HasPrefix(proto, "udp") {
			all = append(all, workerapi.Listener{Proto: proto, Address: s.Local.Addr().String(), Port: int(s.Local.Port())})
		}
	}
	return all
}

// PortsClash reports whether two listeners conflict: the same transport and port, and the same or a wildcard address. An
// IPv6 wildcard is assumed to cover IPv4, because IPV6_V6ONLY is not visible.
func PortsClash(a, b workerapi.Listener) bool {
	transport := func(p string) string {
		if strings.HasPrefix(p, "udp") {
			return "udp"
		}
		return "tcp"
	}
	if transport(a.Proto) != transport(b.Proto) || a.Port != b.Port {
		return false
	}
	x, err1 := netip.ParseAddr(a.Address)
	y, err2 := netip.ParseAddr(b.Address)
	if err1 != nil || err2 != nil {
		return false
	}
	if x == y {
		return true
	}
	any4, any6 := netip.IPv4Unspecified(), netip.IPv6Unspecified()
	covers := func(x, y netip.Addr) bool { return x == any6 || x == any4 && y.Is4() }
	return covers(x, y) || covers(y, x)
}
