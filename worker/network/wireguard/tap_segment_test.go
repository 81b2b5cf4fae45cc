package wireguard

import (
	"bytes"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

// largeSegment returns a segment as the kernel hands it over, except for its checksum.
func largeSegment(is6 bool, sequence uint32, flags byte, data []byte) segment {
	b := make([]byte, innerAt)
	b[0], b[ipv4Protocol] = 0x45, unix.IPPROTO_UDP
	if is6 {
		be.PutUint16(b[etherTypeAt:], unix.ETH_P_IPV6)
		b = append(b, []byte{0: 0x60, ipv6Protocol: unix.IPPROTO_TCP, ipv6Addresses: 0xfd, ipv6Size - 1: 7}...)
	} else {
		be.PutUint16(b[etherTypeAt:], unix.ETH_P_IP)
		b = append(b, []byte{0: 0x45, ipv4Protocol: unix.IPPROTO_TCP, ipv4Addresses: 10, ipv4Size - 1: 7}...)
	}
	tcpAt := len(b)
	b = slices.Concat(b, []byte{1: 80, tcpDataOffset: 8 << 4, tcpFlags: flags, 31: 1}, data)
	be.PutUint32(b[tcpAt+tcpSequence:], sequence)
	s, _ := segmentAt(b, tcpAt)
	s.resize(len(b), 0)
	return s
}

func partsOf(large segment, each int) (packets [][]byte) {
	for isLast := false; !isLast; {
		var size int
		part := make([]byte, maxHeaders+each)
		size, isLast = large.split(part, len(packets), each)
		packets = append(packets, part[:size])
	}
	return packets
}

func TestTheJoinedPartsOfASegmentAreThatSegment(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		data := rapid.SliceOfN(rapid.Byte(), 1, 500).Draw(t, "data")
		large := largeSegment(rapid.Bool().Draw(t, "IPv6"), rapid.Uint32().Draw(t, "sequence"), ack|psh, data)
		packets := partsOf(large, rapid.IntRange(1, 200).Draw(t, "each"))
		parts := run(nil, packets, 0)
		if len(parts) != len(packets) {
			t.Fatalf("%d of %d parts are joined", len(parts), len(packets))
		}
		got := join(make([]byte, maxHeaders), parts).b
		for _, p := range parts {
			got = append(got, p.data()...)
		}
		be.PutUint16(large.b[large.tcpAt+tcpChecksum:], large.pseudoSum(len(large.b)))
		if !bytes.Equal(got, large.b) {
			t.Errorf("% x has become % x", large.b, got)
		}
	})
}

func TestARunEndsBeforeAPacketThatDoesNotContinueIt(t *testing.T) {
	third := func(sequence uint32, flags byte, size int) []byte {
		return partsOf(largeSegment(false, sequence, flags, make([]byte, size)), size)[0]
	}
	changed := func(at int) []byte {
		p := third(200, ack, 100)
		p[at]++
		return p
	}
	for what, c := range map[string]struct {
		packet []byte
		want   int
	}{
		"it continues":         {third(200, ack, 100), 3},
		"one is lost":          {third(300, ack, 100), 2},
		"it is larger":         {third(200, ack, 101), 2},
		"it ends the stream":   {third(200, ack|fin, 100), 2},
		"its data is damaged":  {changed(150), 2},
		"it is for the queue":  {changed(udpAt + 8 + 6), 2},
		"it is cut short":      {third(200, ack, 100)[:150], 2},
		"it is not even VXLAN": {[]byte{0x45}, 2},
	} {
		packets := append(partsOf(largeSegment(false, 0, ack, make([]byte, 200)), 100), c.packet)
		if got := len(run(nil, packets, 0)); got != c.want {
			t.Errorf("if %s, the run has %d parts", what, got)
		}
	}
}
