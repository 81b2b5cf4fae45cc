package bpf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
)

// The files types*.go find the fields of the running kernel's structs in its BTF, for BPF programs that are assembled at
// run time.

// KernelTypes looks types up. A lookup that fails returns zero and sets Err, so that a program is assembled in one expression.
type KernelTypes struct {
	Err error // what the kernel lacks

	cache   *btf.Cache
	modules []string
}

// NewKernelTypes returns the types of the kernel and of the named modules. It reads them at the first lookup.
func NewKernelTypes(modules ...string) *KernelTypes {
	return &KernelTypes{cache: btf.NewCache(), modules: modules}
}

// Cache returns what was read, for the loader of a program.
func (t *KernelTypes) Cache() *btf.Cache { return t.cache }

func (t *KernelTypes) find(name string, into any) bool {
	spec, err := t.cache.Kernel()
	if err == nil {
		err = spec.TypeByName(name, into)
	}
	for _, module := range t.modules {
		if errors.Is(err, btf.ErrNotFound) {
			if spec, err = t.cache.Module(module); err == nil {
				err = spec.TypeByName(name, into)
			}
		}
	}
	if err != nil {
		t.Err = fmt.Errorf("find the kernel's type %s: %w", name, err)
	}
	return err == nil
}

// Parameter returns the position of a function's parameter, from 0.
func (t *KernelTypes) Parameter(function, name string) int16 {
	var f *btf.Func
	if !t.find(function, &f) {
		return 0
	}
	if proto, ok := f.Type.(*btf.FuncProto); ok {
		if i := slices.IndexFunc(proto.Params, func(p btf.FuncParam) bool { return p.Name == name }); i >= 0 {
			return int16(i)
		}
	}
	t.Err = fmt.Errorf("the kernel's %s has no parameter %s", function, name)
	return 0
}

// Size returns the size of a struct.
func (t *KernelTypes) Size(structure string) int32 {
	var s *btf.Struct
	if !t.find(structure, &s) {
		return 0
	}
	return int32(s.Size)
}

// Field returns the offset and size of the first of the named fields that a struct has. A name may have dots.
func (t *KernelTypes) Field(structure string, names ...string) (offset int32, size int) {
	var s *btf.Struct
	if !t.find(structure, &s) {
		return 0, 0
	}
	for _, name := range names {
		if m, ok := nested(s, name); ok {
			size, _ = btf.Sizeof(m.Type) // every member has one
			return int32(m.Offset.Bytes()), size
		}
	}
	t.Err = fmt.Errorf("the kernel's %s has no field %s", structure, names[0])
	return 0, 0
}

// Offset is like Field, but returns only the offset.
func (t *KernelTypes) Offset(structure string, names ...string) int32 {
	offset, _ := t.Field(structure, names...)
	return offset
}

// Bits returns the offset and size in bits of a field that a struct may lack. A name may have dots.
func (t *KernelTypes) Bits(structure, name string) (offset, size uint32, has bool) {
	var s *btf.Struct
	if !t.find(structure, &s) {
		return 0, 0, false
	}
	m, has := nested(s, name)
	if size = uint32(m.BitfieldSize); has && size == 0 {
		bytes, _ := btf.Sizeof(m.Type) // every member has one
		size = 8 * uint32(bytes)
	}
	return uint32(m.Offset), size, has
}

func nested(in btf.Type, path string) (found btf.Member, ok bool) {
	found.Type = in
	for name := range strings.SplitSeq(path, ".") {
		m, ok := member(found.Type, name)
		if !ok {
			return m, false
		}
		m.Offset += found.Offset
		found = m
	}
	return found, true
}

// member finds a field, also within parts that have no name.
func member(t btf.Type, name string) (btf.Member, bool) {
	var all []btf.Member
	switch t := btf.UnderlyingType(t).(type) {
	case *btf.Struct:
		all = t.Members
	case *btf.Union:
		all = t.Members
	}
	for _, m := range all {
		if m.Name == name {
			return m, true
		}
		if m.Name == "" {
			if inner, ok := member(m.Type, name); ok {
				inner.Offset += m.Offset
				return inner, true
			}
		}
	}
	return btf.Member{}, false
}

// Constant returns a value of an enum.
func (t *KernelTypes) Constant(enum, name string) int32 {
	var e *btf.Enum
	if !t.find(enum, &e) {
		return 0
	}
	i := slices.IndexFunc(e.Values, func(v btf.EnumValue) bool { return v.Name == name })
	if i < 0 {
		t.Err = fmt.Errorf("the kernel's %s has no %s", enum, name)
		return 0
	}
	return int32(e.Values[i].Value)
}

// Read returns instructions that load a field of the struct that a register points to into R0. They use 8 bytes of the
// stack at scratch.
func (t *KernelTypes) Read(from asm.Register, structure, field string, scratch int16) asm.Instructions {
	offset, size := t.Field(structure, field)
	if size == 4 {
		return Load(from, offset, asm.Word, scratch)
	}
	return Load(from, offset, asm.DWord, scratch)
}

// Load is like Read for the kernel's memory at an offset from a register.
func Load(from asm.Register, offset int32, width asm.Size, scratch int16) asm.Instructions {
	return append(Copy(from, offset, int32(width.Sizeof()), scratch), asm.LoadMem(asm.R0, asm.RFP, scratch, width))
}

// Copy returns instructions that copy the kernel's memory at an offset from a register to the stack.
func Copy(from asm.Register, offset, size int32, to int16) asm.Instructions {
	return asm.Instructions{
		asm.Mov.Reg(asm.R3, from), asm.Add.Imm(asm.R3, offset),
		asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, int32(to)),
		asm.Mov.Imm(asm.R2, size),
		asm.FnProbeReadKernel.Call(),
	}
}
