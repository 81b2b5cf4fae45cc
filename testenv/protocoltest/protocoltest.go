// Package protocoltest checks that a peer of the previous release is sent no field that it lacks. Start with Check.
package protocoltest

import (
	"cmp"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var release = flag.Bool("release", false, "write the present fields to testdata, as those of the previous release")

// file lists the fields of the previous release, one struct a line.
const file = "testdata/previous.txt"

// Check sets every field of each type, and lets forPrevious prepare the value for a peer of the previous release. A
// field that this release has added must then be empty, or be in gated, as "Type.field": those are the fields of
// features that are refused while the cluster's level is protocol.Previous. No field of that release may have gone.
func Check(t *testing.T, types []reflect.Type, forPrevious func(any) any, gated ...string) {
	t.Helper()
	all := fields{}
	for _, each := range types {
		all.addSet(filled(each, nil), "")
	}
	if *release {
		if err := os.WriteFile(file, []byte(all.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	previous := parse(string(text))
	for _, field := range previous.without(all) {
		t.Errorf("%s has gone, but the previous release may send it", field)
	}

	for _, each := range types {
		original := filled(each, nil)
		if !original.IsValid() || original.IsZero() {
			continue
		}
		sent := fields{}
		sent.addSet(reflect.ValueOf(forPrevious(original.Interface())), "")
		for _, field := range sent.without(previous) {
			if !slices.Contains(gated, field) {
				t.Errorf("%s has %s, which the previous release lacks", each, field)
			}
		}
		if !reflect.DeepEqual(original.Interface(), filled(each, nil).Interface()) {
			t.Errorf("the original %s was changed", each)
		}
	}
}

// Requests returns the types of the parameters of an API's calls, which are the methods of the interface API.
func Requests[API any]() (types []reflect.Type) {
	for method := range reflect.TypeFor[API]().Methods() {
		for in := range method.Type.Ins() {
			if !slices.Contains(types, in) {
				types = append(types, in)
			}
		}
	}
	return types
}

// opaque reports whether a type has its own encoding, whose parts are no fields.
func opaque(t reflect.Type) bool { return t.Implements(reflect.TypeFor[json.Marshaler]()) }

// filled returns a value in which all that can be set is not zero. Inside the types of outer it stops, to end recursion.
func filled(t reflect.Type, outer []reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	if slices.Contains(outer, t) {
		return v
	}
	outer = append(slices.Clip(outer), t)
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("x")
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(t))
	case kind == reflect.Pointer:
		v.Set(filled(t.Elem(), outer).Addr())
	case kind == reflect.Slice:
		v.Set(reflect.Append(v, filled(t.Elem(), outer)))
	case kind == reflect.Array && t.Len() > 0:
		v.Index(0).Set(filled(t.Elem(), outer))
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(filled(t.Key(), outer), filled(t.Elem(), outer))
	case kind == reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				field.Set(filled(f.Type, outer))
			}
		}
	}
	return v
}

// fields has JSON names, by the name of their struct. The package is left out, so that a type may move.
type fields map[string][]string

// addSet adds the fields of v, and of all that it contains, that encoding/json would write. unnamed is the name for a
// struct that has none.
func (all fields) addSet(v reflect.Value, unnamed string) {
	if !v.IsValid() || opaque(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		all.addSet(v.Elem(), unnamed)
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			all.addSet(element, unnamed)
		}
	case reflect.Struct:
		name := cmp.Or(v.Type().Name(), unnamed)
		for _, f := range reflect.VisibleFields(v.Type()) {
			tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			field, err := v.FieldByIndexErr(f.Index)
			if err != nil || !f.IsExported() || tag == "-" || f.Anonymous && tag == "" || omitted(field, options) {
				continue
			}
			if key := cmp.Or(tag, f.Name); !slices.Contains(all[name], key) {
				all[name] = append(all[name], key)
			}
			all.addSet(field, name+"."+f.Name)
		}
	}
}

// omitted reports whether encoding/json leaves out a field that has these options in its tag.
func omitted(field reflect.Value, options string) bool {
	if strings.Contains(options, "omitempty") && field.Kind() != reflect.Struct {
		return field.IsZero()
	}
	return strings.Contains(options, "omitzero") && field.IsZero()
}

// without returns, as "Type.field", the fields that other lacks. It leaves out the structs that other lacks altogether,
// because the field that contains one is missing too.
func (all fields) without(other fields) (missing []string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, key := range all[name] {
			if other[name] != nil && !slices.Contains(other[name], key) {
				missing = append(missing, name+"."+key)
			}
		}
	}
	return missing
}

func (all fields) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		text.WriteString(name + " " + strings.Join(slices.Sorted(slices.Values(all[name])), " ") + "\n")
	}
	return text.String()
}

func parse(text string) fields {
	all := fields{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		all[words[0]] = words[1:]
	}
	return all
}
