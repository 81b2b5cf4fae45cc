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
	const source, destination = 0, 2
	for protocol, checksum := range map[byte]uint32{unix.IPPROTO_UDP: 6, unix.IPPROTO_TCP: 16} {
		ofProtocol := slices.Concat(meta(expr.MetaKeyNFPROTO, unix.NFPROTO_IPV4), meta(expr.MetaKeyL4PROTO, protocol))
		asks := func(address []byte) []expr.Any {
			return slices.Concat(ofProtocol, network(16, address), transport(destination, bigEndianPort(dnsPort)))
		}
		forward, back := setPort(destination, namesPort, checksum), setPort(source, dnsPort, checksum)
		loopback := systemdResolved[:1]
		answered := []expr.Any{&expr.Socket{Key: expr.SocketKeyTransparent, Register: 1}, &expr.Verdict{Kind: expr.VerdictAccept}} // matches only if a socket is listening
		for _, rule := range [][]expr.Any{
			slices.Concat(asks(systemdResolved), forward), slices.Concat(asks(loopback), answered), slices.Concat(asks(loopback), forward),
		} {
			c.AddRule(&nftables.Rule{Table: table, Chain: in, Exprs: rule})
		}
		c.AddRule(&nftables.Rule{Table: table, Chain: out, Exprs: slices.Concat(
			ofProtocol, network(12, loopback), transport(source, bigEndianPort(namesPort)), back)})
	}
	return c.Flush()
}

// setPort writes a port into a transport header, whose checksum is at the given offset.
func setPort(offset uint32, port uint16, checksum uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: bigEndianPort(port)},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2,
			CsumType: expr.CsumTypeInet, CsumOffset: checksum,
		},
	}
}

func bigEndianPort(port uint16) []byte { return []byte{byte(port >> 8), byte(port)} }

// InterceptNames sends the queries over UDP for these name servers to the forwarder too, so that it can answer some
// itself. Only IPv4 servers count. Unlike the rules for the loopback, these track connections.
func InterceptNames(nsPath string, servers []netip.Addr) error {
	servers = slices.DeleteFunc(slices.Clone(servers), netip.Addr.Is6)
	if len(servers) == 0 {
		return nil
	}
	return withTables(nsPath, func(c *nftables.Conn) error {
		table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "drover-names"}
		replaceTable(c, table)
		out := c.AddChain(&nftables.Chain{
			Table: table, Name: "out", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
		})
		for _, server := range servers {
			c.AddRule(&nftables.Rule{Table: table, Chain: out, Exprs: slices.Concat(
				meta(expr.MetaKeyL4PROTO, unix.IPPROTO_UDP), network(to(server), server.AsSlice()), transport(2, bigEndianPort(dnsPort)),
				[]expr.Any{
					&expr.Immediate{Register: 1, Data: systemdResolved}, &expr.Immediate{Register: 2, Data: bigEndianPort(namesPort)},
					&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2, Specified: true},
				})})
		}
		return errs.WrapAs(errs.Failed, c.Flush(), "intercept name lookups in %s", where(nsPath))
	})
}
