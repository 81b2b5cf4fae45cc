package sockets

import (
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func TestNewSocketsGetTheGroupsFiltersAndOptionsOfTheOldOnes(t *testing.T) {
	ownNetwork(t)
	link, err := net.InterfaceByName("eth0")
	must(t, err)
	four, six, plain := open(t, unix.AF_INET, unix.SOCK_DGRAM), open(t, unix.AF_INET6, unix.SOCK_DGRAM), open(t, unix.AF_INET, unix.SOCK_DGRAM)
	source := func(option int, group, from string) error { // struct ip_mreq_source
		b := slices.Concat(netip.MustParseAddr(group).AsSlice(), []byte{10, 0, 0, 50}, netip.MustParseAddr(from).AsSlice())
		return unix.SetsockoptString(four, unix.SOL_IP, option, string(b))
	}
	only6 := group{Address: netip.MustParseAddr("ff35::8"), Link: "eth0", Only: true, Sources: []netip.Addr{netip.MustParseAddr("fd07::9")}}
	must(t, errors.Join(
		unix.SetsockoptIPMreqn(four, unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, &unix.IPMreqn{Multiaddr: [4]byte{239, 1, 1, 1}, Ifindex: int32(link.Index)}),
		source(unix.IP_BLOCK_SOURCE, "239.1.1.1", "10.0.0.7"),
		source(unix.IP_ADD_SOURCE_MEMBERSHIP, "232.1.1.1", "10.0.0.8"), source(unix.IP_ADD_SOURCE_MEMBERSHIP, "232.1.1.1", "10.0.0.9"),
		unix.SetsockoptInt(four, unix.SOL_IP, unix.IP_MULTICAST_TTL, 9), unix.SetsockoptInt(four, unix.SOL_IP, unix.IP_MULTICAST_LOOP, 0),
		unix.SetsockoptInet4Addr(four, unix.SOL_IP, unix.IP_MULTICAST_IF, [4]byte{10, 0, 0, 50}),
		only6.join(six, link.Index),
		unix.SetsockoptInt(six, unix.SOL_IPV6, unix.IPV6_MULTICAST_HOPS, 5), unix.SetsockoptInt(six, unix.SOL_IPV6, unix.IPV6_MULTICAST_IF, link.Index),
	))
	thread := unix.Gettid()
	read := func() (all Multicast) {
		for _, fd := range []int{four, six} {
			c := readCaster(fd, candidates(thread))
			slices.SortFunc(c.Groups, func(a, b group) int { return a.Address.Compare(b.Address) })
			c.Descriptor = DescriptorOf(os.Getpid(), fd)
			all = append(all, c)
		}
		return all
	}
	addresses := func(all ...string) (parsed []netip.Addr) {
		for _, a := range all {
			parsed = append(parsed, netip.MustParseAddr(a))
		}
		return parsed
	}
	want := Multicast{
		{
			Descriptor: DescriptorOf(os.Getpid(), four), Options: map[string]int{"ttl": 9, "loop": 0}, From: netip.MustParseAddr("10.0.0.50"),
			Groups: []group{
				{Address: netip.MustParseAddr("232.1.1.1"), Link: "eth0", Only: true, Sources: addresses("10.0.0.8", "10.0.0.9")},
				{Address: netip.MustParseAddr("239.1.1.1"), Link: "eth0", Sources: addresses("10.0.0.7")},
			},
		},
		{Descriptor: DescriptorOf(os.Getpid(), six), Options: map[string]int{"hops6": 5}, Link: "eth0", Groups: []group{only6}},
	}
	same := func(when string) {
		t.Helper()
		if diff := cmp.Diff(want, read(), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	same("as they were set")
	if c := readCaster(plain, candidates(thread)); len(c.Groups)+len(c.Options) > 0 {
		t.Errorf("a socket that has joined nothing has %+v", c)
	}
	var carried Multicast
	b, err := json.Marshal(read())
	must(t, errors.Join(err, json.Unmarshal(b, &carried)))
	must(t, errors.Join(unix.Dup3(open(t, unix.AF_INET, unix.SOCK_DGRAM), four, unix.O_CLOEXEC), unix.Dup3(open(t, unix.AF_INET6, unix.SOCK_DGRAM), six, unix.O_CLOEXEC)))
	must(t, carried.Apply([]int{os.Getpid()}))
	same("on new sockets")
}
