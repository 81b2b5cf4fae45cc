package keeper

import (
	"net/netip"
	"os"
	"strings"
)

// maxServers is how many name servers a C library asks.
const maxServers = 3

// servers reads the name servers in a resolv.conf(5). Where it names none, programs ask the host itself.
func servers(file string) (all []netip.AddrPort) {
	b, _ := os.ReadFile(file)
	for line := range strings.Lines(string(b)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" || len(all) == maxServers {
			continue
		}
		if addr, err := netip.ParseAddr(fields[1]); err == nil {
			all = append(all, netip.AddrPortFrom(addr, dnsPort))
		}
	}
	if len(all) == 0 {
		all = append(all, netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), dnsPort))
	}
	return all
}

const dnsPort = 53
