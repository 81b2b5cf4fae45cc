package client

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
)

func TestEveryInternalTypeInAnOperatorsCallsHasAnAlias(t *testing.T) {
	aliases, err := os.ReadFile("types.go")
	if err != nil {
		t.Fatal(err)
	}
	more, err := os.ReadFile("errors.go")
	if err != nil {
		t.Fatal(err)
	}
	aliases = append(aliases, more...)
	seen := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(of reflect.Type) {
		if seen[of] {
			return
		}
		seen[of] = true
		if strings.HasPrefix(of.PkgPath(), "drover/internal/") && !strings.Contains(string(aliases), "= "+of.String()+"\n") {
			t.Errorf("another module cannot name %s", of)
		}
		switch of.Kind() {
		case reflect.Map:
			visit(of.Key())
			visit(of.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			visit(of.Elem())
		case reflect.Struct:
			for field := range of.Fields() {
				if field.IsExported() || field.Anonymous {
					visit(field.Type)
				}
			}
		case reflect.Func:
			for _, part := range slices.AppendSeq(slices.Collect(of.Ins()), of.Outs()) {
				visit(part)
			}
		}
	}
	for call := range reflect.TypeFor[api.Coordinator]().Methods() {
		if !slices.Contains([]string{"Heartbeat", "Pulse", "Leases"}, call.Name) { // only workers make these
			visit(call.Type)
		}
	}
}
