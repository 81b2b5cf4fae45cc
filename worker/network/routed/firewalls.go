package routed

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"drover/internal/wait"
	"drover/worker/network"
)

// firewall has the commands that open a host's firewall for the networks, also after a reload and a boot where it can.
// docs/firewalls.md has the same.
type firewall struct {
	forward  string // lets it forward from and to the links of the networks
	openPort string // a format that takes a UDP port; "" if the firewall is unknown
}

var (
	ufw = firewall{
		forward:  "ufw route allow in on drover-+; ufw route allow out on drover-+",
		openPort: "ufw allow %d/udp",
	}
	firewalld = firewall{
		forward: "firewall-cmd --permanent --new-zone drover; " +
			"firewall-cmd --permanent --zone drover --set-target ACCEPT; " +
			"firewall-cmd --permanent --zone drover --add-interface drover-+; " +
			"firewall-cmd --permanent --new-policy to-drover; " +
			"firewall-cmd --permanent --policy to-drover --set-target ACCEPT; " +
			"firewall-cmd --permanent --policy to-drover --add-ingress-zone ANY; " +
			"firewall-cmd --permanent --policy to-drover --add-egress-zone drover; " +
			"firewall-cmd --reload",
		openPort: "firewall-cmd --permanent --add-port %d/udp; firewall-cmd --reload",
	}
	otherFirewall = firewall{forward: "iptables -I FORWARD -i drover-+ -j ACCEPT; iptables -I FORWARD -o drover-+ -j ACCEPT"}
)

// hostFirewall recognises the firewall by its rules in the kernel.
func hostFirewall() firewall {
	found := otherFirewall
	_ = withTables(func(c *nftables.Conn) error { // rules that cannot be read are of an unknown firewall
		if _, err := c.ListTableOfFamily("firewalld", nftables.TableFamilyINet); err == nil {
			found = firewalld
		} else if _, err := c.ListChain(tableFor(netip.IPv4Unspecified(), "filter"), "ufw-user-forward"); err == nil {
			found = ufw
		}
		return nil
	})
	return found
}

// portAdvice returns the end of a sentence that asks to open a UDP port.
func (f firewall) portAdvice(port int) string {
	if f.openPort == "" {
		return ""
	}
	return ", such as on both with: " + fmt.Sprintf(f.openPort, port)
}

// forwardsDatagrams reports whether the host forwards UDP from the namespace of a probe to a peer. An echo does not show
// that, because ufw forwards ICMP even if it drops all else. The peer need not take the datagrams.
func forwardsDatagrams(ctx context.Context, nsPath string, own, peer netip.Addr) (passes bool, err error) {
	const discardPort, every = 9, 10 * time.Millisecond
	var c *net.UDPConn
	err = network.Within(nsPath, func() (err error) {
		c, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(own, 0)))
		return err
	})
	if err != nil {
		return false, err
	}
	defer c.Close()
	bound, err := netip.ParseAddrPort(c.LocalAddr().String())
	if err != nil {
		return false, err
	}
	to := netip.AddrPortFrom(peer, discardPort)
	for range pingFor / 2 / every { // by count, as in ping
		_, _ = c.WriteToUDPAddrPort(nil, to) // one that cannot be sent is not tracked
		if passes, err = network.TracksDatagrams(bound, to); passes || err != nil || !wait.Sleep(ctx, every) {
			break
		}
	}
	return passes, err
}
