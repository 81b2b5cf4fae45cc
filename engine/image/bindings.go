package image

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// Binding describes a TCP or UDP socket that has a port and no peer.
type Binding struct {
	Local   netip.AddrPort // an IPv4 address is not mapped
	Link    string         // of SO_BINDTODEVICE, which a link-local address implies
	IsIPv6  bool
	Listens bool
	Backlog int

	// Steering is the classic BPF program of its SO_REUSEPORT group, if that has one. The program returns the Place of a
	// socket, which counts in the order in which they have joined. CRIU saves neither.
	Steering []unix.SockFilter
	Place    int
}

// Fields of an inet_sk_entry and of its sk_opts_entry (images/sk-inet.proto, images/sk-opts.proto).
const inetState, inetPort, inetOptions, inetLink, optionsLink = 6, 7, 14, 17, 15

// withInet adds what only an inet_sk_entry says of a socket.
func (s Socket) withInet(f fields) Socket {
	kind, protocol, hasPeer := f.number(4), f.number(5), f.number(8) != 0
	isTCP := kind == unix.SOCK_STREAM && protocol == unix.IPPROTO_TCP
	s.IsConnection = isTCP && hasPeer
	local, ok := address(f, 11, inetPort)
	if !ok || hasPeer || local.Port() == 0 || !isTCP && (kind != unix.SOCK_DGRAM || protocol != unix.IPPROTO_UDP) {
		return s
	}
	options, _ := f.message(inetOptions)
	s.Binding = &Binding{
		Local: local, Link: options.text(optionsLink), IsIPv6: f.number(3) == unix.AF_INET6,
		Listens: f.number(inetState) == tcpListen, Backlog: int(f.number(10)), Place: int(f.number(ownPlace)),
	}
	if !fromMemory(&s.Binding.Steering, f, ownSteering) {
		s.Binding.Steering = nil
	}
	return s
}

// IsSteered reports whether the socket has a Binding with a Steering.
func (s Socket) IsSteered() bool { return s.Binding != nil && len(s.Binding.Steering) > 0 }

// Unbind rewrites the images in dir so that CRIU leaves these sockets without a port and a link, until ReturnOriginals.
func Unbind(dir string, sockets []Socket) error {
	if len(sockets) == 0 {
		return nil
	}
	changes := map[uint64]func([]byte) []byte{}
	for _, s := range sockets {
		changes[s.ID] = func(entry []byte) []byte {
			f, _ := parse(entry)
			options := without(f.raw(inetOptions), optionsLink)
			entry = without(entry, inetState, inetPort, inetOptions, inetLink)
			return appendBytes(withNumbers(entry, inetState, tcpClose, inetPort, 0), inetOptions, options)
		}
	}
	if err := keepOriginal(dir, filesImage); err != nil {
		return err
	}
	return changeFiles(dir, changes)
}
