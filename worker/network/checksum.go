package network

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
)

// This file computes the Internet checksum (RFC 1071).

// Checksum returns the checksum of a message of TCP, UDP or ICMPv6, in which that field is zero.
func Checksum(from, to netip.Addr, protocol byte, message []byte) uint16 {
	return ^AddToChecksum(PseudoHeaderSum(append(from.AsSlice(), to.AsSlice()...), protocol, len(message)), message)
}

// AddToChecksum adds the 16-bit words of b to a sum. Only the last part of a message may have an odd length.
func AddToChecksum(sum uint16, b []byte) uint16 {
	// The sum does not depend on the order of the bytes in a word, or on the words' width, if carries are added back.
	total := uint64(bits.ReverseBytes16(sum))
	for ; len(b) >= 32; b = b[32:] {
		var carry uint64
		total, carry = bits.Add64(total, binary.LittleEndian.Uint64(b), 0)
		total, carry = bits.Add64(total, binary.LittleEndian.Uint64(b[8:]), carry)
		total, carry = bits.Add64(total, binary.LittleEndian.Uint64(b[16:]), carry)
		total, carry = bits.Add64(total, binary.LittleEndian.Uint64(b[24:]), carry)
		total, carry = bits.Add64(total, 0, carry)
		total += carry
	}
	total = total>>32 + total&0xffffffff
	for ; len(b) >= 2; b = b[2:] {
		total += uint64(binary.LittleEndian.Uint16(b))
	}
	if len(b) == 1 {
		total += uint64(b[0])
	}
	for total>>16 != 0 {
		total = total>>16 + total&0xffff
	}
	return bits.ReverseBytes16(uint16(total))
}

// PseudoHeaderSum returns the sum of the pseudo header of a message. addresses has its source and its destination.
func PseudoHeaderSum(addresses []byte, protocol byte, length int) uint16 {
	return AddToChecksum(AddToChecksum(0, addresses), []byte{0, protocol, byte(length >> 8), byte(length)})
}
