package apicheck

import (
	"go/types"
	"iter"
	"slices"
	"strings"
)

// corresponds reports whether two types are identical, once each of the module's old types is replaced by its successor.
func (c *comparison) corresponds(was, is types.Type) bool {
	is = types.Unalias(is)
	switch was := types.Unalias(was).(type) {
	case *types.Named:
		is, ok := is.(*types.Named)
		return ok && c.succeeds(was.Origin(), is.Origin()) && pairwise(was.TypeArgs().Types(), is.TypeArgs().Types(), c.corresponds)
	case *types.Pointer:
		is, ok := is.(*types.Pointer)
		return ok && c.corresponds(was.Elem(), is.Elem())
	case *types.Slice:
		is, ok := is.(*types.Slice)
		return ok && c.corresponds(was.Elem(), is.Elem())
	case *types.Array:
		is, ok := is.(*types.Array)
		return ok && was.Len() == is.Len() && c.corresponds(was.Elem(), is.Elem())
	case *types.Chan:
		is, ok := is.(*types.Chan)
		return ok && was.Dir() == is.Dir() && c.corresponds(was.Elem(), is.Elem())
	case *types.Map:
		is, ok := is.(*types.Map)
		return ok && c.corresponds(was.Key(), is.Key()) && c.corresponds(was.Elem(), is.Elem())
	case *types.Tuple:
		is, ok := is.(*types.Tuple)
		return ok && pairwise(was.Variables(), is.Variables(), func(a, b *types.Var) bool { return c.corresponds(a.Type(), b.Type()) })
	case *types.Signature:
		is, ok := is.(*types.Signature)
		return ok && was.Variadic() == is.Variadic() && c.typeParamsCorrespond(was.TypeParams(), is.TypeParams()) &&
			c.corresponds(was.Params(), is.Params()) && c.corresponds(was.Results(), is.Results())
	case *types.Struct:
		is, ok := is.(*types.Struct)
		return ok && pairwise(was.Fields(), is.Fields(), func(a, b *types.Var) bool { return c.sameMember(a, b) })
	case *types.Interface:
		is, ok := is.(*types.Interface)
		return ok && pairwise(was.Methods(), is.Methods(), func(a, b *types.Func) bool { return c.sameMember(a, b) })
	case *types.TypeParam:
		is, ok := is.(*types.TypeParam)
		return ok && was.Index() == is.Index()
	default:
		return types.Identical(was, is)
	}
}

func (c *comparison) sameMember(was, is types.Object) bool {
	return was.Name() == is.Name() && c.corresponds(was.Type(), is.Type())
}

func (c *comparison) typeParamsCorrespond(was, is *types.TypeParamList) bool {
	return pairwise(was.TypeParams(), is.TypeParams(), func(a, b *types.TypeParam) bool { return c.corresponds(a.Constraint(), b.Constraint()) })
}

// succeeds reports whether a type takes the place of an old one. The first candidate for one of the module's types
// becomes its successor; a type of another module must stay what it was.
func (c *comparison) succeeds(was, is *types.Named) bool {
	if p := was.Obj().Pkg(); p == nil || !strings.HasPrefix(p.Path(), module) {
		return was.String() == is.String()
	}
	if c.successor[was] == nil {
		c.successor[was], c.reached = is, append(c.reached, was)
	}
	return c.successor[was] == is
}

func pairwise[T any](a, b iter.Seq[T], same func(T, T) bool) bool {
	return slices.EqualFunc(slices.Collect(a), slices.Collect(b), same)
}

// members holds the fields or the methods of a type, by name.
type members map[string]types.Object

func methods(t types.Type) members {
	all := members{}
	for m := range types.NewMethodSet(t).Methods() {
		all[m.Obj().Name()] = m.Obj()
	}
	return all
}

func ownFields(s *types.Struct) members {
	all := members{}
	for f := range s.Fields() {
		all[f.Name()] = f
	}
	return all
}

// allFields returns a struct's own fields and those that embedded structs promote.
func allFields(s *types.Struct) members {
	all := members{}
	structs := []*types.Struct{s}
	for i := 0; i < len(structs); i++ {
		for f := range structs[i].Fields() {
			if selected, _, _ := types.LookupFieldOrMethod(s, true, f.Pkg(), f.Name()); selected == f {
				all[f.Name()] = f
			}
			t := f.Type().Underlying()
			if p, ok := t.(*types.Pointer); ok {
				t = p.Elem().Underlying()
			}
			if inner, ok := t.(*types.Struct); ok && f.Embedded() && !slices.Contains(structs, inner) {
				structs = append(structs, inner)
			}
		}
	}
	return all
}
