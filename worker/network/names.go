package network

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// A workload's own namespace cannot reach a name server on the host's loopback, such as systemd-resolved's 127.0.0.53.
// Queries to port 53 of a loopback address therefore go to a forwarder. It listens on an unused port, and rules rewrite
// the port both ways, so that the workload can still bind port 53 on any host. The rules are stateless and need no
// connection tracking.
const (
	dnsPort   = 53
	namesPort = 6 // not assigned by IANA
)

// systemdResolved is always forwarded, even if a name server in the workload listens on all addresses, because that
// server may use it as its upstream.
var systemdResolved = []byte{127, 0, 0, 53}

// ListenForNames opens a forwarder's sockets in a workload's namespace and redirects DNS queries to them. A UDP reply
// must carry its query's control message, so that it comes from the address that was asked.
func ListenForNames(nsPath string) (udp *net.UDPConn, tcp *net.TCPListener, err error) {
	err = within(nsPath, func() error {
		sockets := net.ListenConfig{Control: onlyLoopback}
		sockets.SetMultipathTCP(false)
		at := net.JoinHostPort("0.0.0.0", strconv.Itoa(namesPort))
		asked, err := sockets.ListenPacket(context.Background(), "udp4", at)
		if err != nil {
			return err
		}
		udp = asked.(*net.UDPConn)
		called, err := sockets.Listen(context.Background(), "tcp4", at)
		if err != nil {
			return err
		}
		tcp = called.(*net.TCPListener)
		return redirectNames()
	})
	if err != nil {
		if udp != nil {
			udp.Close()
		}
		if tcp != nil {
			tcp.Close()
		}
		return nil, nil, errs.New(errs.Failed, "listen for name lookups in %s: %w", where(nsPath), err)
	}
	return udp, tcp, nil
}

func onlyLoopback(network, _ string, c syscall.RawConn) (err error) {
	failed := c.Control(func(fd uintptr) {
		err = unix.BindToDevice(int(fd), "lo")
		if err == nil && network == "udp4" {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_PKTINFO, 1)
		}
	})
	if failed != nil {
		return failed
	}
	return err
}

// redirectNames makes the rules in the calling thread's network, unless they are there.
func redirectNames() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-names"}
	there, err := c.ListTables()
	if err != nil || slices.ContainsFunc(there, func(t *nftables.Table) bool { return t.Family == table.Family && t.Name == table.Name }) {
		return err
	}
	c.AddTable(table)
	in := c.AddChain(&nftables.Chain{
		Table: table, Name: "in", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityMangle,
	})
	out := c.AddChain(&nftables.Chain{
		Table: table, Name: "out", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityMangle,
	})
	for protocol, checksum := range map[byte]uint32{unix.IPPROTO_UDP: 6, unix.IPPROTO_TCP: 16} {
		ofProtocol := slices.Concat(nft.FamilyOf(netip.IPv4Unspecified()), nft.ProtocolIs(protocol))
		asks := func(address []byte) nft.Part {
			return slices.Concat(ofProtocol, nft.NetworkHeaderHas(16, address), nft.PortIs(nft.Destination, dnsPort))
		}
		forward, back := nft.SetPort(nft.Destination, namesPort, checksum), nft.SetPort(nft.Source, dnsPort, checksum)
		loopback := systemdResolved[:1]
		answered := nft.Part{&expr.Socket{Key: expr.SocketKeyTransparent, Register: 1}} // matches only if a socket is listening
		for _, rule := range []nft.Part{
			slices.Concat(asks(systemdResolved), forward), slices.Concat(asks(loopback), answered, nft.Accept), slices.Concat(asks(loopback), forward),
		} {
			c.AddRule(&nftables.Rule{Table: table, Chain: in, Exprs: rule})
		}
		c.AddRule(&nftables.Rule{Table: table, Chain: out, Exprs: slices.Concat(
			ofProtocol, nft.NetworkHeaderHas(12, loopback), nft.PortIs(nft.Source, namesPort), back)})
	}
	return c.Flush()
}

// InterceptNames sends the queries over UDP for these name servers to the forwarder too, so that it can answer some
// itself. Only IPv4 servers count. Unlike the rules for the loopback, these track connections.
func InterceptNames(nsPath string, servers []netip.Addr) error {
	servers = slices.DeleteFunc(slices.Clone(servers), netip.Addr.Is6)
	if len(servers) == 0 {
		return nil
	}
	return withTables(nsPath, func(c *nftables.Conn) error {
		table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "drover-names"}
		nft.ReplaceTable(c, table)
		out := c.AddChain(&nftables.Chain{
			Table: table, Name: "out", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
		})
		for _, server := range servers {
			c.AddRule(&nftables.Rule{Table: table, Chain: out, Exprs: slices.Concat(
				nft.IsUDP, nft.AddressIs(nft.Destination, server), nft.PortIs(nft.Destination, dnsPort),
				nft.Load(1, systemdResolved), nft.Load(2, rawnl.BE16(namesPort)), nft.Part{
					&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2, Specified: true},
				})})
		}
		return errs.WrapAs(errs.Failed, c.Flush(), "intercept name lookups in %s", where(nsPath))
	})
}
