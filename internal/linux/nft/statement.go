package nft

import (
	"github.com/google/nftables/expr"

	"drover/internal/linux/rawnl"
)

// The statements "accept", "drop" and "counter".
var (
	Accept  = Part{&expr.Verdict{Kind: expr.VerdictAccept}}
	Drop    = Part{&expr.Verdict{Kind: expr.VerdictDrop}}
	Counter = Part{&expr.Counter{}}
)

// Load puts a constant into a register.
func Load(register uint32, value []byte) Part {
	return Part{&expr.Immediate{Register: register, Data: value}}
}

// SetMeta sets an item of a packet's metadata, such as its mark. It overwrites the given register.
func SetMeta(key expr.MetaKey, value int, register uint32) Part {
	return append(Load(register, rawnl.U32(uint32(value))), &expr.Meta{Key: key, SourceRegister: true, Register: register})
}

// SetPort rewrites a port without connection tracking. checksumAt is the offset of the transport header's checksum.
func SetPort(s Side, port uint16, checksumAt uint32) Part {
	return setPayload(expr.PayloadBaseTransportHeader, 2*uint32(s), rawnl.BE16(port), checksumAt)
}

// ClearDontFragment zeroes the flags and the fragment offset of an IPv4 packet, which must not be a fragment.
var ClearDontFragment = setPayload(expr.PayloadBaseNetworkHeader, 6, []byte{0, 0}, 10)

// setPayload overwrites bytes of a header, and updates that header's checksum.
func setPayload(base expr.PayloadBase, offset uint32, value []byte, checksumAt uint32) Part {
	return append(Load(1, value), &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: 1, Base: base, Offset: offset, Len: uint32(len(value)),
		CsumType: expr.CsumTypeInet, CsumOffset: checksumAt,
	})
}
