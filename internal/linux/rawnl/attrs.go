package rawnl

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Attr is a netlink attribute. Its Type includes the flags NLA_F_NESTED and NLA_F_NET_BYTEORDER.
type Attr struct {
	Type  uint16
	Value []byte
}

// Bytes returns an attribute with a value.
func Bytes(kind uint16, value []byte) Attr { return Attr{kind, value} }

// Nested returns an attribute that holds others.
func Nested(kind uint16, inner ...Attr) Attr {
	return Attr{kind | unix.NLA_F_NESTED, Attrs(inner).Encode(nil)}
}

// Is reports whether the attribute has one of the types, whatever its flags.
func (a Attr) Is(kinds ...uint16) bool {
	return slices.Contains(kinds, a.Type&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER))
}

// Each yields the attributes encoded in b, up to the first that is cut short. Their values share b's memory.
func Each(b []byte) iter.Seq[Attr] {
	return func(yield func(Attr) bool) {
		for rest := b; len(rest) >= unix.NLA_HDRLEN; {
			size := int(binary.NativeEndian.Uint16(rest))
			if size < unix.NLA_HDRLEN || size > len(rest) || !yield(Attr{binary.NativeEndian.Uint16(rest[2:]), rest[unix.NLA_HDRLEN:size:size]}) {
				return
			}
			rest = rest[min(Align(size), len(rest)):]
		}
	}
}

// Find returns the value at the end of a path of types through the nested attributes encoded in b, or nil.
func Find(b []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return b
	}
	for a := range Each(b) {
		if a.Is(path[0]) {
			return Find(a.Value, path[1:]...)
		}
	}
	return nil
}

// Attrs is a list of attributes. Its methods leave it unchanged.
type Attrs []Attr

// Parse decodes attributes, up to the first that is cut short.
func Parse(b []byte) (all Attrs) {
	for a := range Each(b) {
		all = append(all, a)
	}
	return all
}

// Split returns a copy of the fixed header of size bytes that begins a message's body, and the attributes after it. A
// header that is cut short is filled with zeros.
func Split(body []byte, size int) ([]byte, Attrs) {
	header := make([]byte, size)
	return header, Parse(body[copy(header, body):])
}

// Encode returns a copy of header, followed by the attributes.
func (all Attrs) Encode(header []byte) []byte {
	size := 0
	for _, a := range all {
		size += unix.NLA_HDRLEN + Align(len(a.Value))
	}
	b := slices.Grow(slices.Clone(header), size)
	for _, a := range all {
		b = binary.NativeEndian.AppendUint16(b, uint16(unix.NLA_HDRLEN+len(a.Value)))
		b = appendPadded(binary.NativeEndian.AppendUint16(b, a.Type), a.Value)
	}
	return b
}

// Get returns the value at the end of a path of types through nested attributes, or nil.
func (all Attrs) Get(path ...uint16) []byte {
	for _, a := range all {
		if a.Is(path[0]) {
			return Find(a.Value, path[1:]...)
		}
	}
	return nil
}

// Text is like Get for a NUL-terminated string.
func (all Attrs) Text(path ...uint16) string {
	return strings.TrimRight(string(all.Get(path...)), "\x00")
}

// Only returns the attributes that have one of the types.
func (all Attrs) Only(kinds ...uint16) Attrs {
	return slices.DeleteFunc(slices.Clone(all), func(a Attr) bool { return !a.Is(kinds...) })
}

// Without returns the attributes that have none of the types.
func (all Attrs) Without(kinds ...uint16) Attrs {
	return slices.DeleteFunc(slices.Clone(all), func(a Attr) bool { return a.Is(kinds...) })
}

// UpTo returns the attributes whose type is at most last.
func (all Attrs) UpTo(last uint16) Attrs {
	return slices.DeleteFunc(slices.Clone(all), func(a Attr) bool { return a.Type&^unix.NLA_F_NESTED > last })
}

// With returns the list with an attribute added or replaced.
func (all Attrs) With(kind uint16, value []byte) Attrs {
	return append(all.Without(kind), Attr{kind, value})
}

// Nest is like With for an attribute that holds others.
func (all Attrs) Nest(kind uint16, inner Attrs) Attrs {
	return append(all.Without(kind), Nested(kind, inner...))
}

// Align rounds a length up to netlink's alignment of four bytes.
func Align(n int) int { return (n + 3) &^ 3 }

func appendPadded(b, value []byte) []byte {
	return append(append(b, value...), make([]byte, Align(len(value))-len(value))...)
}

// U32 encodes a number in the host's byte order, which rtnetlink and sock_diag use.
func U32(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

// BE32 encodes a number in network byte order, which netfilter uses.
func BE32(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

// BE16 encodes a port in network byte order.
func BE16(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

// CString encodes a NUL-terminated string.
func CString(s string) []byte { return append([]byte(s), 0) }

// Uint32 decodes a number in the host's byte order. A value that is missing or too short is 0.
func Uint32(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}

// Uint32BE decodes a number in network byte order. A value that is missing or too short is 0.
func Uint32BE(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}

// IsSet reports whether a one-byte value is present and not 0.
func IsSet(b []byte) bool { return len(b) > 0 && b[0] != 0 }

// SizeofNfgenmsg is the size of struct nfgenmsg, which begins the body of every netfilter message.
const SizeofNfgenmsg = 4

// NetfilterBody returns the body of a netfilter message about an address family.
func NetfilterBody(family byte, all ...Attr) []byte {
	return Attrs(all).Encode([]byte{family, 0, 0, 0})
}
