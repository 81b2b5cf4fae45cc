package apicheck

import (
	"fmt"
	"go/constant"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Breaks returns the changes that can keep a program for the old API from compiling, or that change a constant. Each
// has the form "NAME: what has changed".
func Breaks(old, present API) []string {
	c := comparison{successor: map[*types.Named]*types.Named{}}
	for dir := range old {
		if present[dir] == nil {
			c.report(dir, "package removed")
		}
	}
	was, is := old.objects(), present.objects()
	// Types go first, so that a public name decides which type succeeds which.
	for _, typesTurn := range []bool{true, false} {
		for _, name := range slices.Sorted(maps.Keys(was)) {
			if _, isType := was[name].(*types.TypeName); isType == typesTurn {
				c.compareObjects(name, was[name], is[name])
			}
		}
	}
	for i := 0; i < len(c.reached); i++ { // comparing a type can reach further ones
		c.compareDefinitions(c.reached[i], c.successor[c.reached[i]])
	}
	slices.Sort(c.breaks)
	return slices.Compact(c.breaks)
}

// Additions returns the package-level names that only the present API has, such as "engine/criu.New".
func Additions(old, present API) []string {
	was := old.objects()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(present.objects())), func(name string) bool { return was[name] != nil })
}

// comparison is the state of Breaks.
type comparison struct {
	// successor maps each of the module's old types to the type that has taken its place. There must be only one, since
	// a program may pass the result of one function to another.
	successor map[*types.Named]*types.Named
	reached   []*types.Named // the keys of successor, in the order in which they were found
	breaks    []string
}

func (c *comparison) report(name, format string, args ...any) {
	c.breaks = append(c.breaks, name+": "+fmt.Sprintf(format, args...))
}

// compareObjects compares two declarations, fields or methods. is may be nil.
func (c *comparison) compareObjects(name string, was, is types.Object) {
	switch {
	case is == nil:
		c.report(name, "removed")
	case !sameKind(was, is) || !c.corresponds(was.Type(), is.Type()):
		c.report(name, "changed from %s to %s", was, is)
	default:
		if old, isConstant := was.(*types.Const); isConstant {
			from, to := old.Val(), is.(*types.Const).Val()
			if from.ExactString() != to.ExactString() && !raisesVersion(name, from, to) {
				c.report(name, "value changed from %s to %s", from, to)
			}
		}
	}
}

// sameKind reports whether both are constants, types, variables or functions. A package's function may become a variable.
func sameKind(was, is types.Object) bool {
	_, wasFunction := was.(*types.Func)
	if v, isVariable := is.(*types.Var); wasFunction && isVariable {
		return !v.IsField()
	}
	return fmt.Sprintf("%T", was) == fmt.Sprintf("%T", is)
}

// raisesVersion reports whether a constant is a number that is meant to rise, and has risen.
func raisesVersion(name string, from, to constant.Value) bool {
	numbers := func(v constant.Value) (all []int) {
		for part := range strings.SplitSeq(strings.Trim(v.ExactString(), `"`), ".") {
			n, err := strconv.Atoi(part)
			if err != nil {
				return nil
			}
			all = append(all, n)
		}
		return all
	}
	return (strings.HasSuffix(name, "Version") || strings.HasSuffix(name, "Format")) &&
		numbers(from) != nil && slices.Compare(numbers(from), numbers(to)) < 0
}

// compareDefinitions compares what a program can do with a type and with its successor.
func (c *comparison) compareDefinitions(was, is *types.Named) {
	name := strings.TrimPrefix(was.Obj().Pkg().Path(), module) + "." + was.Obj().Name()
	oldStruct, wasStruct := was.Underlying().(*types.Struct)
	newStruct, isStruct := is.Underlying().(*types.Struct)
	switch {
	case !c.typeParamsCorrespond(was.TypeParams(), is.TypeParams()):
		c.report(name, "type parameters changed")
	case wasStruct && isStruct:
		c.compareFields(name, oldStruct, newStruct)
	case types.IsInterface(was) && types.IsInterface(is):
		c.checkNoMethodAdded(name, methods(was), methods(is))
	case !c.corresponds(was.Underlying(), is.Underlying()):
		c.report(name, "changed from %s to %s", was.Underlying(), is.Underlying())
	}
	if types.Comparable(was) && !types.Comparable(is) {
		c.report(name, "no longer comparable")
	}
	c.compareMembers(name, methods(was), methods(is))
	c.compareMembers(name, methods(types.NewPointer(was)), methods(types.NewPointer(is)))
	for other, successor := range c.successor { // only here can an unexported method matter
		if i, ok := other.Underlying().(*types.Interface); ok && types.IsInterface(successor) && was.TypeParams().Len() == 0 &&
			implements(was, i) && !implements(is, successor.Underlying().(*types.Interface)) {
			c.report(name, "no longer implements %s", other)
		}
	}
}

func implements(t types.Type, i *types.Interface) bool {
	return types.Implements(t, i) || types.Implements(types.NewPointer(t), i)
}

// compareFields compares the fields that a literal can name, and then all that a selector can reach.
func (c *comparison) compareFields(name string, was, is *types.Struct) {
	c.compareMembers(name, ownFields(was), ownFields(is))
	c.compareMembers(name, allFields(was), allFields(is))
}

// checkNoMethodAdded reports the new methods of an interface, unless an unexported method has kept programs from
// implementing it.
func (c *comparison) checkNoMethodAdded(name string, was, is members) {
	for _, m := range was {
		if !m.Exported() {
			return
		}
	}
	for method := range is {
		if was[method] == nil {
			c.report(name+"."+method, "added to an interface")
		}
	}
}

func (c *comparison) compareMembers(name string, was, is members) {
	for _, member := range slices.Sorted(maps.Keys(was)) {
		if was[member].Exported() {
			c.compareObjects(name+"."+member, was[member], is[member])
		}
	}
}
