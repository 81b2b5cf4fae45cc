package socktab

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// TCP is a TCP socket as the kernel shows it.
type TCP struct {
	State, Retries uint8
	Local, Remote  netip.AddrPort
	Cookie         uint64
	Inode          uint32 // 0 if no process has it
	Cgroup         uint64 // the id of the cgroup in which it was made
	Waiting        uint32 // a listener's connections that it has not accepted
	Unsent         uint32 // bytes; the FIN counts as one
	Lost           uint32 // segments that have to be sent again
	V6Only         bool   // of an IPv6 listener
	ULP            string // the protocol above it, such as "tls" or "mptcp"
	HasMD5         bool
}

// Takes reports whether s, a listener, would get a connection to that address.
func (s TCP) Takes(at netip.AddrPort) bool {
	return at == s.Local || at.Port() == s.Local.Port() && s.Local.Addr().IsUnspecified()
}

// From include/uapi/linux/inet_diag.h: the sizes of inet_diag_req_v2 and inet_diag_msg, and its attributes.
const (
	requestSize = 56
	messageSize = 72
	tcpInfo     = 2
	v6Only      = 11
	md5Keys     = 18
	ulpInfo     = 19
	ulpName     = 1 // within ulpInfo
	cgroupID    = 21
)

// Connected is the mask of all states but LISTEN, for ListTCP.
const Connected = 1<<13 - 1 - 1<<10

// DestroyTCP resets sockets that ListTCP has returned in the calling thread's network namespace. It ignores those that
// no longer exist. The kernel needs CONFIG_INET_DIAG_DESTROY.
func DestroyTCP(all []TCP) error {
	c, err := rawnl.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, s := range all {
		request := make([]byte, requestSize)
		if copy(request, []byte{unix.AF_INET6, unix.IPPROTO_TCP}); s.Local.Addr().Is4() {
			request[0] = unix.AF_INET
		}
		binary.BigEndian.PutUint16(request[8:], s.Local.Port())
		binary.BigEndian.PutUint16(request[10:], s.Remote.Port())
		copy(request[12:], s.Local.Addr().AsSlice())
		copy(request[28:], s.Remote.Addr().AsSlice())
		binary.NativeEndian.PutUint64(request[48:], s.Cookie) // without it, the kernel would fall back on the listener
		err := c.Do(unix.SOCK_DESTROY, 0, request)
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESTALE) {
			return err
		}
	}
	return nil
}

// ListTCP returns the TCP sockets of the calling thread's network namespace that are in one of the given states.
// states is a mask with the bit 1<<state for each.
func ListTCP(states uint32) (all []TCP, err error) {
	c, err := rawnl.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, requestSize)
		copy(request, []byte{family, unix.IPPROTO_TCP, 1 << (tcpInfo - 1)})
		binary.NativeEndian.PutUint32(request[4:], states)
		answers, err := c.DumpOnce(unix.SOCK_DIAG_BY_FAMILY, request)
		if err != nil {
			return nil, err
		}
		for _, a := range answers {
			s, err := parseTCP(a)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

// parseTCP reads an inet_diag_msg and its attributes.
func parseTCP(b []byte) (TCP, error) {
	if len(b) < messageSize {
		return TCP{}, errors.New("the kernel's description of a socket is too short")
	}
	end := func(portAt, addrAt int) netip.AddrPort {
		addr := netip.AddrFrom16([16]byte(b[addrAt:])).Unmap()
		if b[0] == unix.AF_INET {
			addr = netip.AddrFrom4([4]byte(b[addrAt:]))
		}
		return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(b[portAt:]))
	}
	word := binary.NativeEndian.Uint32
	s := TCP{
		State: b[1], Retries: b[3], Local: end(4, 8), Remote: end(6, 24),
		Cookie: binary.NativeEndian.Uint64(b[44:]), Waiting: word(b[56:]), Inode: word(b[68:]),
	}
	const lostAt, unsentAt = unsafe.Offsetof(unix.TCPInfo{}.Lost), unsafe.Offsetof(unix.TCPInfo{}.Notsent_bytes)
	for a := range rawnl.Each(b[messageSize:]) {
		switch {
		case a.Type == tcpInfo && len(a.Value) >= int(unsentAt)+4:
			s.Lost, s.Unsent = word(a.Value[lostAt:]), word(a.Value[unsentAt:])
		case a.Type == cgroupID && len(a.Value) == 8:
			s.Cgroup = binary.NativeEndian.Uint64(a.Value)
		case a.Type == v6Only && len(a.Value) == 1:
			s.V6Only = a.Value[0] != 0
		case a.Type == md5Keys:
			s.HasMD5 = true
		case a.Is(ulpInfo):
			s.ULP = unix.ByteSliceToString(rawnl.Find(a.Value, ulpName))
		}
	}
	return s, nil
}
