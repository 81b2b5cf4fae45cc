// Package compat lets different releases of drover work in one cluster while it is upgraded. Formats are numbered: 1 is the first
// release's, and a release that adds a field or a command to what is stored in the record or sent between hosts raises Format by one,
// at most once a release. docs/compatibility.md lists which release has which.
//
// A field that is newer than format 1 says so in its tag, and is left out of JSON when it is empty:
//
//	Until time.Time `json:"until,omitzero" since:"2"`
//	Init  bool      `json:"init,omitempty" since:"3,needed"`
//
// At leaves such a field out for a reader that does not know it. A field that is "needed" changes what the reader must do: to leave it
// out would be to ask for something else, so At fails if it is set.
package compat

import (
	"errors"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"drover/internal/errs"
)

const (
	// First is the format of the first release.
	First = 1
	// Format is the newest format that this release reads and writes.
	Format = 10
)

// ErrOlder means that a request needs a field that an older release does not know.
var ErrOlder = errors.New("an older release of drover that takes part in this")

// At returns v without the fields that are newer than format. v itself is not changed. It fails with errs.Unavailable if one of them
// is needed and set.
func At[T any](v T, format int) (T, error) {
	if !Newer(v, format) {
		return v, nil
	}
	out, err := older(reflect.ValueOf(v), format)
	if err != nil {
		return v, err
	}
	return out.Interface().(T), nil
}

// Newer reports whether v's type has fields that are newer than format.
func Newer(v any, format int) bool {
	t := reflect.TypeOf(v)
	return t != nil && newest(t) > format
}

// newestOf caches newest by type.
var newestOf sync.Map

// newest returns the newest format of which t, or what it refers to, has a field.
func newest(t reflect.Type) int {
	if n, ok := newestOf.Load(t); ok {
		return n.(int)
	}
	n := newestBelow(t, map[reflect.Type]bool{})
	newestOf.Store(t, n)
	return n
}

func newestBelow(t reflect.Type, seen map[reflect.Type]bool) int {
	if seen[t] {
		return First
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return newestBelow(t.Elem(), seen)
	case reflect.Struct:
		n := First
		for f := range t.Fields() {
			if !f.IsExported() {
				continue
			}
			since, _ := sinceOf(f)
			n = max(n, since, newestBelow(f.Type, seen))
		}
		return n
	}
	return First
}

// sinceOf reads a field's tag: the format that it came with, and whether a reader needs it.
func sinceOf(f reflect.StructField) (since int, needed bool) {
	number, rest, _ := strings.Cut(f.Tag.Get("since"), ",")
	since, err := strconv.Atoi(number)
	if err != nil {
		since = First
	}
	return since, rest == "needed"
}

// older returns a copy of v without what is newer than format. What it does not change it shares with v.
func older(v reflect.Value, format int) (reflect.Value, error) {
	if newest(v.Type()) <= format {
		return v, nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return v, nil
		}
		elem, err := older(v.Elem(), format)
		if err != nil {
			return v, err
		}
		out := reflect.New(v.Type().Elem())
		out.Elem().Set(elem)
		return out, nil
	case reflect.Slice, reflect.Array:
		return olderList(v, format)
	case reflect.Map:
		if v.IsNil() {
			return v, nil
		}
		out := reflect.MakeMapWithSize(v.Type(), v.Len())
		for i := v.MapRange(); i.Next(); {
			elem, err := older(i.Value(), format)
			if err != nil {
				return v, err
			}
			out.SetMapIndex(i.Key(), elem)
		}
		return out, nil
	case reflect.Struct:
		return olderStruct(v, format)
	}
	return v, nil
}

func olderList(v reflect.Value, format int) (reflect.Value, error) {
	if v.Kind() == reflect.Slice && v.IsNil() {
		return v, nil
	}
	out := reflect.New(v.Type()).Elem()
	if v.Kind() == reflect.Slice {
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
	}
	for i := range v.Len() {
		elem, err := older(v.Index(i), format)
		if err != nil {
			return v, err
		}
		out.Index(i).Set(elem)
	}
	return out, nil
}

func olderStruct(v reflect.Value, format int) (reflect.Value, error) {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.IsExported() {
			continue
		}
		since, needed := sinceOf(f)
		if since <= format {
			elem, err := older(v.Field(i), format)
			if err != nil {
				return v, err
			}
			out.Field(i).Set(elem)
			continue
		}
		if needed && !v.Field(i).IsZero() {
			return v, errs.New(errs.Unavailable, "%s is not known to %w", nameOf(f), ErrOlder).
				WithNext("upgrade all coordinators and hosts; drover status and drover list hosts show which are older")
		}
		out.Field(i).SetZero()
	}
	return out, nil
}

// nameOf returns the field's name in JSON.
func nameOf(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "" {
		return f.Name
	}
	return name
}
