package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"strings"
	"testing"
)

const maxMethods = 70

func TestNoTypeHasTooManyMethods(t *testing.T) {
	// These have a method for each command or each call of an API.
	except := []string{"cmd/drover", "coordinator/api", "coordinator/calls.go", "worker/api"}
	methods := map[string]int{}
	eachNode(t, except, func(at token.Position, n ast.Node) {
		if f, ok := n.(*ast.FuncDecl); ok && f.Recv != nil {
			methods[path.Dir(at.Filename)+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
		}
	})
	for name, n := range methods {
		if n > maxMethods {
			t.Errorf("%s has %d methods, more than %d: give one of its jobs to a new type", name, n, maxMethods)
		}
	}
}
