package criu

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

// kernelTypes is where Linux describes its own types, in BTF (Documentation/bpf/btf.rst).
const kernelTypes = "/sys/kernel/btf/vmlinux"

const (
	kindInt       = 1
	kindArray     = 3
	kindStruct    = 4
	kindUnion     = 5
	kindEnum      = 6
	kindFunc      = 12
	kindFuncProto = 13
	kindVar       = 14
	kindDatasec   = 15
	kindDeclTag   = 17
	kindEnum64    = 19
)

// types are the types of a kernel.
type types struct {
	names   []byte
	entries []byte
	at      []uint32 // offset of each type in entries, indexed by its id minus one
}

// btfType is an entry: its name, its kind and the number of its members, its size or type, and its members.
type btfType []byte

func (t btfType) name() uint32 { return binary.NativeEndian.Uint32(t) }
func (t btfType) info() uint32 { return binary.NativeEndian.Uint32(t[4:]) }
func (t btfType) kind() uint32 { return t.info() >> 24 & 0x1f }

// headSize is the size of the header that every entry has.
const headSize = 12

// readTypes parses BTF data.
func readTypes(b []byte) (*types, error) {
	const header = 24
	order := binary.NativeEndian
	if len(b) < header || order.Uint16(b) != 0xeb9f {
		return nil, errors.New("the data is not in BTF format")
	}
	start := uint64(order.Uint32(b[4:]))
	part := func(at int) ([]byte, error) {
		from := start + uint64(order.Uint32(b[at:]))
		to := from + uint64(order.Uint32(b[at+4:]))
		if to > uint64(len(b)) {
			return nil, errors.New("it is torn")
		}
		return b[from:to], nil
	}
	entries, err1 := part(8)
	names, err2 := part(16)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	t := &types{names: names, entries: entries}
	for at := 0; at < len(entries); {
		size := -1
		if len(entries)-at >= headSize {
			size = btfType(entries[at:]).follow()
		}
		if size < 0 || len(entries)-at < headSize+size {
			return nil, fmt.Errorf("type %d is truncated or of an unknown kind", len(t.at)+1)
		}
		t.at = append(t.at, uint32(at))
		at += headSize + size
	}
	return t, nil
}

// follow returns how many bytes follow the type's header, or a negative number for an unknown kind.
func (t btfType) follow() int {
	n := int(t.info() & 0xffff)
	switch t.kind() {
	case kindInt, kindVar, kindDeclTag:
		return 4
	case kindArray:
		return 12
	case kindStruct, kindUnion, kindDatasec, kindEnum64:
		return 12 * n
	case kindEnum, kindFuncProto:
		return 8 * n
	case 0:
		return -1
	}
	if t.kind() > kindEnum64 {
		return -1
	}
	return 0
}

func (t *types) isCalled(name uint32, what string) bool {
	end := uint64(name) + uint64(len(what))
	return end < uint64(len(t.names)) && t.names[end] == 0 && string(t.names[name:end]) == what
}

// find returns the number of a type.
func (t *types) find(kind uint32, name string) (uint32, error) {
	for i, at := range t.at {
		if one := btfType(t.entries[at:]); one.kind() == kind && t.isCalled(one.name(), name) {
			return uint32(i + 1), nil
		}
	}
	return 0, fmt.Errorf("this kernel has no %s", name)
}

// offset returns the byte offset of a struct's member. It also searches anonymous structs and unions inside it.
func (t *types) offset(in uint32, member string) (int16, bool) {
	if in == 0 || uint64(in) > uint64(len(t.at)) {
		return 0, false
	}
	s := btfType(t.entries[t.at[in-1]:])
	if s.kind() != kindStruct && s.kind() != kindUnion {
		return 0, false
	}
	for m := s[headSize : headSize+s.follow()]; len(m) > 0; m = m[12:] {
		name, of, bits := binary.NativeEndian.Uint32(m), binary.NativeEndian.Uint32(m[4:]), binary.NativeEndian.Uint32(m[8:])
		if s.info()>>31 != 0 {
			bits &= 0xffffff // the upper bits are the size of a bit field
		}
		at := int16(bits / 8)
		if t.isCalled(name, member) {
			return at, true
		}
		if name == 0 { // the recursion ends, because a C type cannot contain itself
			if below, ok := t.offset(of, member); ok {
				return at + below, true
			}
		}
	}
	return 0, false
}

// kernel reads the types of the running kernel.
func kernel() (*types, error) {
	b, err := os.ReadFile(kernelTypes)
	if err != nil {
		return nil, err
	}
	t, err := readTypes(b)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", kernelTypes, err)
	}
	return t, nil
}
