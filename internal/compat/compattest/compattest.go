// Package compattest detects changes to stored or transmitted types that lack a since tag. Start with First.
package compattest

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// First compares the JSON fields of the values' types, recursively, with those of the first release. file lists these,
// one type per line. Fields with a since tag are ignored, because older releases never see them.
func First(t *testing.T, file string, values ...any) {
	t.Helper()
	types := map[reflect.Type]string{}
	for _, v := range values {
		describe(reflect.TypeOf(v), types)
	}
	var lines []string
	for _, line := range types {
		lines = append(lines, line)
	}
	slices.Sort(lines)
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Fields(string(want)), strings.Fields(strings.Join(lines, "\n"))); diff != "" {
		t.Errorf("the first release knows other fields; one that is new (+) needs the tag since, see package compat, and none may go (-):\n%s", diff)
	}
}

var marshaler = reflect.TypeFor[json.Marshaler]()

// describe adds a line for each struct that t refers to: its name and its fields' names.
func describe(t reflect.Type, types map[reflect.Type]string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		describe(t.Elem(), types)
	case reflect.Struct:
		if _, known := types[t]; known || t.Implements(marshaler) {
			return
		}
		line := t.String()
		types[t] = line
		for f := range t.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if _, newer := f.Tag.Lookup("since"); newer || !f.IsExported() || name == "-" {
				continue
			}
			if name == "" {
				name = f.Name
			}
			line += " " + name
			describe(f.Type, types)
		}
		types[t] = line
	}
}
