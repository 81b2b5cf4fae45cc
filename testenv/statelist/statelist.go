// Package statelist says what a dump does with each field of the kernel's structs that describe a process.
//
// CRIU saves the state that it knows of, and drops the rest without a word. So every field has one of three classes: it
// is carried, it is harmless to reset, or a dump refuses it. What confines or encrypts is never harmless. A field that
// is only partly carried has the class of its worst part, and the reason names the rest.
//
// The package is data, with one file for each struct. Its tests hold the lists against the BTF of each tested kernel,
// so that a kernel's new field fails them until it has a class:
//
//	go test ./testenv/statelist
//	go test ./testenv/vm -run EveryField
//
// To class a field, read in the kernel's source how a program sets it. Then carry or refuse it, with a test, unless no
// program can be harmed by its reset. docs/moves.md lists for operators what is refused, and what a program can see
// to be reset.
package statelist

import (
	"errors"
	"slices"
	"strings"

	"github.com/cilium/ebpf/btf"
)

// Class says what a dump does with a field.
type Class int

// The classes.
const (
	Carried  Class = iota + 1 // the copy has the same state, through CRIU or drover
	Harmless                  // the copy starts afresh, and no program is harmed by that
	Refused                   // the doctor and each dump refuse a process that uses it
	Listed                    // it is or points to a struct that has a list of its own
)

// Group is some fields of a struct that have one class, for one reason.
type Group struct {
	Class  Class
	Fields string // their names in any tested kernel, separated by spaces
	Why    string // who carries or refuses them, or why they are harmless
}

// Struct is the list of one struct of the kernel. The members of its unnamed structs and unions count as its fields.
type Struct struct {
	Name   string // of the struct, or of its typedef
	Groups []Group
}

// isFlags reports whether the list is that of an enum without a name. Such a list has the name of the enum's first value.
func (s Struct) isFlags() bool { return s.Name == strings.ToUpper(s.Name) }

// All returns every list.
func All() []Struct { return slices.Concat(ofProcesses, ofSockets, ofRings) }

// Unclassed returns the fields of a kernel that no list has, each as STRUCT.FIELD. The kernel may lack a struct.
func Unclassed(kernel *btf.Spec) ([]string, error) {
	var unclassed []string
	for _, s := range All() {
		types, err := s.typesIn(kernel)
		if err != nil && !errors.Is(err, btf.ErrNotFound) {
			return nil, err
		}
		classed := s.fields()
		for _, t := range types {
			for _, field := range fieldsOf(t) {
				if !slices.Contains(classed, field) {
					unclassed = append(unclassed, s.Name+"."+field)
				}
			}
		}
	}
	return unclassed, nil
}

func (s Struct) typesIn(kernel *btf.Spec) ([]btf.Type, error) {
	if !s.isFlags() {
		return kernel.AnyTypesByName(s.Name)
	}
	for t, err := range kernel.All() {
		if e, is := t.(*btf.Enum); err != nil || is && len(e.Values) > 0 && e.Values[0].Name == s.Name {
			return []btf.Type{t}, err
		}
	}
	return nil, nil
}

func (s Struct) fields() (names []string) {
	for _, g := range s.Groups {
		names = append(names, strings.Fields(g.Fields)...)
	}
	return names
}

// fieldsOf returns the names of the members of a struct or union, or of an enum's values. Other types have none.
func fieldsOf(t btf.Type) (names []string) {
	var members []btf.Member
	switch t := btf.UnderlyingType(t).(type) {
	case *btf.Struct:
		members = t.Members
	case *btf.Union:
		members = t.Members
	case *btf.Enum:
		for _, v := range t.Values {
			names = append(names, v.Name)
		}
	}
	for _, m := range members {
		if m.Name == "" {
			names = append(names, fieldsOf(m.Type)...)
		} else {
			names = append(names, m.Name)
		}
	}
	return names
}
