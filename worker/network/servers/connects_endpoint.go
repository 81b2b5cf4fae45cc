package servers

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"path"
	"strings"
)

// connectAttempt is a client's call of connect(2).
type connectAttempt struct {
	Client string
	// At is ADDRESS:PORT, a path as the client has spelled it, or "@" and an abstract name.
	At string
}

// attemptKey is an connectAttempt as the programs build it.
type attemptKey struct {
	Client  uint64
	IsUnix  uint32
	Address [addressSize]byte // a sun_path; or an IPv6 address, and a port in network order
}

// groupKey names a cgroup.
type groupKey struct {
	Depth uint32 // 1 for a child of the root
	Name  [nameSize]byte
}

const (
	addressSize = 108
	portAt      = 16
	nameSize    = 124
)

func idOf(client string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(client)) // it never fails
	return h.Sum64()
}

func groupKeyOf(cgroup string) groupKey {
	cgroup = path.Clean("/" + cgroup)
	key := groupKey{Depth: uint32(strings.Count(cgroup, "/"))}
	copy(key.Name[:nameSize-1], path.Base(cgroup))
	return key
}

// thisHost are the addresses by which a client means any server of its host.
var thisHost = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback(), netip.IPv4Unspecified(), netip.IPv6Unspecified()}

// addressSpellings returns the addresses that count as the same server's as at: "localhost" has two, and a client tries both.
func addressSpellings(at netip.AddrPort) (all []netip.AddrPort) {
	isThisHost := false
	for _, addr := range thisHost {
		all = append(all, netip.AddrPortFrom(addr, at.Port()))
		isThisHost = isThisHost || addr == at.Addr().Unmap()
	}
	if !isThisHost {
		return []netip.AddrPort{at}
	}
	return all
}

// keys returns the keys of all spellings of an attempt.
func (a connectAttempt) keys() (all []attemptKey) {
	key := attemptKey{Client: idOf(a.Client)}
	at, err := netip.ParseAddrPort(a.At)
	if err != nil {
		key.IsUnix = 1
		copy(key.Address[:], a.At)
		if strings.HasPrefix(a.At, "@") {
			key.Address[0] = 0
		}
		return []attemptKey{key}
	}
	for _, spelling := range addressSpellings(at) {
		addr := spelling.Addr().As16()
		copy(key.Address[:], addr[:])
		binary.BigEndian.PutUint16(key.Address[portAt:], at.Port())
		all = append(all, key)
	}
	return all
}

// at returns the connectAttempt.At of a key.
func (k attemptKey) at() string {
	if k.IsUnix == 0 {
		addr := netip.AddrFrom16([16]byte(k.Address[:portAt])).Unmap()
		return addressSpellings(netip.AddrPortFrom(addr, binary.BigEndian.Uint16(k.Address[portAt:])))[0].String()
	}
	name := string(bytes.TrimRight(k.Address[:], "\x00"))
	if abstract, is := strings.CutPrefix(name, "\x00"); is {
		return "@" + abstract
	}
	return name
}
