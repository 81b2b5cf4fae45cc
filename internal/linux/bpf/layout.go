// Package bpf reads the kernel's objects behind all descriptors, mappings or threads of a process in one pass, with a
// BPF iterator. The process is neither stopped nor changed. That needs Linux 6.1 with BTF, and permission to load BPF
// programs.
//
// A Layout lists the fields to read, and Load turns it into a Reader.
package bpf

import (
	"fmt"
	"maps"
	"slices"
)

// Kind says of what a Reader reads one Record each.
type Kind struct{ iterator, root string } // the kernel's names of the iterator, and of the root

// The kinds.
var (
	Descriptors = Kind{"task", "file"}    // the root is a struct file
	Mappings    = Kind{"task_vma", "vma"} // a struct vm_area_struct
	Threads     = Kind{"task", "task"}    // a struct task_struct
)

// Layout lists the fields of a Record. The zero Layout is not usable: see NewLayout.
type Layout struct {
	kind    Kind
	types   *KernelTypes
	objects []*Object // each after the one that points to it
	err     error
}

// Object is a struct of the kernel that pointers lead to from the root.
type Object struct {
	layout  *Layout
	parent  *Object
	pointer int32          // the offset in parent of the pointer to this object
	tagged  bool           // the two lowest bits of that pointer are flags
	words   map[int32]*int // for each wanted 8 bytes of the struct, their index in a Record; Load sets it
}

// NewLayout returns an empty layout, and its root.
func NewLayout(kind Kind) (*Layout, *Object) {
	l := &Layout{kind: kind, types: NewKernelTypes()}
	return l, l.add(nil, 0)
}

// Another is like NewLayout, but shares the kernel's types with l, which take long to read. l must not be loaded yet.
func (l *Layout) Another(kind Kind) (*Layout, *Object) {
	other := &Layout{kind: kind, types: l.types}
	return other, other.add(nil, 0)
}

// Offset returns the position of a field in a struct, in bytes.
func (l *Layout) Offset(structure, name string) uint64 {
	return uint64(l.types.Offset(structure, name))
}

// Size returns the size of a struct, in bytes.
func (l *Layout) Size(structure string) uint64 { return uint64(l.types.Size(structure)) }

// Has reports whether a struct has a field.
func (l *Layout) Has(structure, name string) bool {
	_, _, has := l.types.Bits(structure, name)
	return has
}

func (l *Layout) add(parent *Object, pointer int32) *Object {
	o := &Object{layout: l, parent: parent, pointer: pointer, words: map[int32]*int{}}
	l.objects = append(l.objects, o)
	return o
}

// Follow returns the object that a field of o points to. All fields behind a null pointer are zero. Those of an object of
// another type have no meaning.
func (o *Object) Follow(structure, name string) *Object {
	return o.layout.add(o, o.layout.types.Offset(structure, name))
}

// Has is like Layout.Has.
func (o *Object) Has(structure, name string) bool { return o.layout.Has(structure, name) }

// FollowTagged is like Follow for an element of an array of pointers, whose two lowest bits are flags.
func (o *Object) FollowTagged(structure, name string, index int32) *Object {
	next := o.layout.add(o, o.layout.types.Offset(structure, name)+8*index)
	next.tagged = true
	return next
}

// Field is a number in a Record. The zero Field is always 0.
type Field struct {
	word  *int
	shift uint32
	mask  uint64
}

// Of returns the field's value.
func (f Field) Of(r Record) uint64 {
	if f.word == nil {
		return 0
	}
	return r[*f.word] >> f.shift & f.mask
}

// Field asks for the first of the named fields that the struct has. A name may have dots. Load fails if there is none.
func (o *Object) Field(structure string, names ...string) Field {
	f := o.Optional(structure, names...)
	if f.word == nil && o.layout.err == nil {
		o.layout.err = fmt.Errorf("the kernel's %s has no field %s of up to 8 bytes", structure, names[0])
	}
	return f
}

// Optional is like Field, but returns the zero Field if the kernel has none of them.
func (o *Object) Optional(structure string, names ...string) Field {
	for _, name := range names {
		if at, bits, has := o.layout.types.Bits(structure, name); has && at%64+bits <= 64 {
			return o.bits(at, bits)
		}
	}
	return Field{}
}

// Word asks for the 8 bytes at an offset that is a multiple of 8, where the kernel's types name no field.
func (o *Object) Word(offset uint64) Field { return o.bits(uint32(8*offset), 64) }

// Pair asks for a field of 16 bytes, and returns its halves.
func (o *Object) Pair(structure, name string) [2]Field {
	return [2]Field(o.Array(structure, name, 2, 8))
}

// Array asks for the first n numbers of a field, each of which has size bytes.
func (o *Object) Array(structure, name string, n, size uint32) (all []Field) {
	at := uint32(o.layout.types.Offset(structure, name)) * 8
	if at%(8*size) != 0 {
		o.layout.err = fmt.Errorf("the field %s of the kernel's %s is not aligned", name, structure)
	}
	for i := range n {
		all = append(all, o.bits(at+8*size*i, 8*size))
	}
	return all
}

func (o *Object) bits(at, bits uint32) Field {
	word := int32(at / 64)
	if o.words[word] == nil {
		o.words[word] = new(int)
	}
	return Field{o.words[word], at % 64, ^uint64(0) >> (64 - bits)}
}

// span is a run of words that one call copies.
type span struct{ first, words int32 }

// A span has up to maxWords words. It includes up to maxGap unwanted words in a row, which costs less than a call.
const maxWords, maxGap = 32, 2

// spans groups the object's words, and gives them the indexes from next on. It returns the first unused index.
func (o *Object) spans(next int) ([]span, int) {
	var all []span
	for _, word := range slices.Sorted(maps.Keys(o.words)) {
		if n := len(all) - 1; n < 0 || word-all[n].first >= maxWords || word-all[n].first-all[n].words > maxGap {
			all = append(all, span{word, 0})
		}
		last := &all[len(all)-1]
		next += int(word - last.first + 1 - last.words)
		last.words, *o.words[word] = word-last.first+1, next-1
	}
	return all, next
}
